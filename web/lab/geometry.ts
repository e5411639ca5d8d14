/** The geometry of the cluster diagram: members on a ring, and their links. */

export interface Point {
  readonly x: number;
  readonly y: number;
}

/** A diagram's size in SVG units. The narrow variants are for small screens. */
export interface Frame {
  readonly width: number;
  readonly height: number;
  /** The radius of a member's circle. */
  readonly radius: number;
}

export const wideFrame: Frame = { width: 760, height: 460, radius: 36 };
export const narrowFrame: Frame = { width: 360, height: 400, radius: 29 };

/** The most members that fit on the ring. Larger clusters are drawn as a field of dots. */
export const ringMax = 12;

export const wideField: Frame = { width: 760, height: 460, radius: 9 };
export const narrowField: Frame = { width: 360, height: 400, radius: 7 };

/** Space for the label below a member. */
const labelHeight = 34;
const margin = 8;

/** Places members on a ring, clockwise from the top. */
export function positionsOf(names: readonly string[], frame: Frame): ReadonlyMap<string, Point> {
  const { width, height, radius } = frame;
  const radiusX = width / 2 - 1.6 * radius - margin;
  const radiusY = (height - labelHeight) / 2 - radius - margin;
  // With an odd count, no member is at the very bottom, so the ring is re-centred.
  const lowest = names.length % 2 === 1 ? Math.cos(Math.PI / Math.max(3, names.length)) : 1;
  const middle = (height - labelHeight) / 2 + (radiusY * (1 - lowest)) / 2;
  return new Map(
    names.map((name, at) => {
      const angle = (2 * Math.PI * at) / names.length - Math.PI / 2;
      const x = width / 2 + (names.length === 1 ? 0 : radiusX * Math.cos(angle));
      const y = middle + (names.length === 1 ? 0 : radiusY * Math.sin(angle));
      return [name, { x, y }];
    }),
  );
}

/** The line between two members' edges. `aside` shifts it so the two directions do not overlap. */
export function segmentBetween(
  from: Point,
  to: Point,
  { radius, aside = 0 }: { readonly radius: number; readonly aside?: number },
): readonly [begin: Point, end: Point] {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const along = { x: (to.x - from.x) / length, y: (to.y - from.y) / length };
  const shift = { x: -along.y * aside, y: along.x * aside };
  const gap = Math.min(radius + 4, length / 2);
  return [
    { x: from.x + along.x * gap + shift.x, y: from.y + along.y * gap + shift.y },
    { x: to.x - along.x * gap + shift.x, y: to.y - along.y * gap + shift.y },
  ];
}

export function pointOn([begin, end]: readonly [Point, Point], fraction: number): Point {
  return {
    x: begin.x + (end.x - begin.x) * fraction,
    y: begin.y + (end.y - begin.y) * fraction,
  };
}

/** How far the two sides of a network partition move apart. */
const splitGap = 40;
/** The angle of a sunflower spiral, which spreads points evenly without lining them up. */
const goldenAngle = Math.PI * (3 - Math.sqrt(5));

/**
 * Spreads many members evenly over an ellipse. `isSplit` moves the left and right halves apart to
 * show a partition.
 */
export function scatterPositions(
  names: readonly string[],
  frame: Frame,
  isSplit = false,
): ReadonlyMap<string, Point> {
  const { width, height, radius } = frame;
  const radiusX = width / 2 - radius - margin - splitGap / 2;
  const radiusY = height / 2 - radius - margin;
  return new Map(
    names.map((name, at) => {
      const distance = Math.sqrt((at + 0.5) / names.length);
      const x = radiusX * distance * Math.cos(at * goldenAngle);
      const y = radiusY * distance * Math.sin(at * goldenAngle);
      const splitOffset = isSplit ? (Math.sign(x) * splitGap) / 2 : 0;
      return [name, { x: width / 2 + x + splitOffset, y: height / 2 + y }];
    }),
  );
}

/** The left and the right half of the field. */
export function sidesOf(names: readonly string[]): readonly [string[], string[]] {
  const positions = scatterPositions(names, wideField);
  const isLeft = (name: string): boolean => positions.get(name)!.x < wideField.width / 2;
  return [names.filter(isLeft), names.filter((name) => !isLeft(name))];
}
