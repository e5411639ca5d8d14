/** The geometry of the cluster diagram: members on a ring, and their links. */

export interface Point {
  readonly x: number;
  readonly y: number;
}

/** The size of a picture in its own units; a narrow one is for narrow screens. */
export interface Frame {
  readonly width: number;
  readonly height: number;
  /** Of a member. */
  readonly radius: number;
}

export const wideFrame: Frame = { width: 760, height: 460, radius: 36 };
export const narrowFrame: Frame = { width: 360, height: 400, radius: 29 };

/** How many have room around a ring; more than that stand in a field. */
export const ringMax = 12;

export const wideField: Frame = { width: 760, height: 460, radius: 9 };
export const narrowField: Frame = { width: 360, height: 400, radius: 7 };

/** Room for what is written below a member. */
const labelHeight = 34;
const margin = 8;

/** The first stands at the top, the others follow clockwise. */
export function seatsOf(names: readonly string[], frame: Frame): ReadonlyMap<string, Point> {
  const { width, height, radius } = frame;
  const across = width / 2 - 1.6 * radius - margin;
  const upright = (height - labelHeight) / 2 - radius - margin;
  // An odd number has nobody at the bottom.
  const lowest = names.length % 2 === 1 ? Math.cos(Math.PI / Math.max(3, names.length)) : 1;
  const middle = (height - labelHeight) / 2 + (upright * (1 - lowest)) / 2;
  return new Map(
    names.map((name, at) => {
      const angle = (2 * Math.PI * at) / names.length - Math.PI / 2;
      const x = width / 2 + (names.length === 1 ? 0 : across * Math.cos(angle));
      const y = middle + (names.length === 1 ? 0 : upright * Math.sin(angle));
      return [name, { x, y }];
    }),
  );
}

/** The way from one member's edge to another's; there and back lie beside each other. */
export function wayBetween(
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

/** How far the sides of a split move apart. */
const splitGap = 40;
/** The angle at which a sunflower sets its seeds: no two ever stand in line. */
const goldenAngle = Math.PI * (3 - Math.sqrt(5));

/**
 * A field of many members, evenly strewn over an ellipse. Those on the left and on the right can move
 * apart, for a split.
 */
export function fieldOf(
  names: readonly string[],
  frame: Frame,
  isSplit = false,
): ReadonlyMap<string, Point> {
  const { width, height, radius } = frame;
  const across = width / 2 - radius - margin - splitGap / 2;
  const upright = height / 2 - radius - margin;
  return new Map(
    names.map((name, at) => {
      const away = Math.sqrt((at + 0.5) / names.length);
      const x = across * away * Math.cos(at * goldenAngle);
      const y = upright * away * Math.sin(at * goldenAngle);
      const apart = isSplit ? (Math.sign(x) * splitGap) / 2 : 0;
      return [name, { x: width / 2 + x + apart, y: height / 2 + y }];
    }),
  );
}

/** The left and the right half of the field. */
export function sidesOf(names: readonly string[]): readonly [string[], string[]] {
  const seats = fieldOf(names, wideField);
  const isLeft = (name: string): boolean => seats.get(name)!.x < wideField.width / 2;
  return [names.filter(isLeft), names.filter((name) => !isLeft(name))];
}
