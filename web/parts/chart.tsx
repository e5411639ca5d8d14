/** A small line chart of the last few minutes. */
import { useEffect, useRef } from 'preact/hooks';
import UPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { theme } from '../state/appearance.ts';
import { numberText } from '../words/words.ts';

/** One data series. */
export interface Line {
  readonly name: string;
  /** Whether it is drawn in the accent colour, which marks the leader. */
  readonly isMain: boolean;
  readonly points: readonly { readonly at: number; readonly value: number | null }[];
}

const heightPx = 120;
const secondsMin = 15;
const secondsMax = 300;

export function Chart({ title, unit, lines }: { title: string; unit: string; lines: Line[] }) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot>(null);
  const shape = `${theme.value} ${lines.map(({ name, isMain }) => `${name}${isMain}`).join()}`;

  useEffect(() => {
    const parent = container.current;
    if (parent === null) return;
    const chart = new UPlot(optionsFor(parent, lines), tableOf(lines), parent);
    plot.current = chart;
    const observer = new ResizeObserver(() => {
      chart.setSize({ width: parent.clientWidth, height: heightPx });
    });
    observer.observe(parent);
    return () => {
      observer.disconnect();
      chart.destroy();
      plot.current = null;
    };
  }, [shape]);
  useEffect(() => plot.current?.setData(tableOf(lines)));

  const newest = lines.map(({ points, ...line }) => ({
    ...line,
    value: points.at(-1)?.value ?? null,
  }));
  const text = (value: number | null): string =>
    value === null ? '–' : `${numberText(value)}${unit}`;
  return (
    <figure class="chart">
      <figcaption>
        <span>{title}</span>
        <span class="soft latest">
          {newest.map(({ name, isMain, value }) => (
            <span key={name} class={isMain ? 'leads' : ''}>{`${name} ${text(value)}`}</span>
          ))}
        </span>
      </figcaption>
      <div ref={container} aria-hidden="true" />
    </figure>
  );
}

function optionsFor(parent: HTMLElement, lines: readonly Line[]): UPlot.Options {
  const style = getComputedStyle(document.documentElement);
  const colour = (name: string): string => style.getPropertyValue(name).trim();
  const axis = {
    stroke: colour('--ink-soft'),
    font: `11px ${colour('--face')}`,
    grid: { stroke: colour('--line'), width: 1 },
    ticks: { show: false },
  };
  return {
    width: parent.clientWidth,
    height: heightPx,
    legend: { show: false },
    cursor: { show: false },
    padding: [8, 0, 0, 0],
    scales: {
      // The x axis grows with the data up to `secondsMax`, then scrolls.
      x: {
        range: (_plot, first, last) => {
          const seconds = Math.min(Math.max(last - first, secondsMin), secondsMax);
          return [last - seconds, last];
        },
      },
      y: { range: (_plot, _least, most) => [0, Math.max(1, most * 1.15)] },
    },
    axes: [
      { ...axis, grid: { show: false }, size: 24, splits: tickPositions, values: timesAgo },
      { ...axis, size: 40, space: 32 },
    ],
    series: [
      {},
      ...lines.map(({ name, isMain }) => ({
        label: name,
        stroke: colour(isMain ? '--accent' : '--line-strong'),
        width: isMain ? 1.75 : 1.25,
        points: { show: false },
      })),
    ],
  };
}

/** Tick positions for the time axis: a few round intervals before the latest sample. */
function tickPositions(_plot: UPlot, _axis: number, first: number, last: number): number[] {
  const seconds = last - first;
  const step = [5, 15, 60].find((each) => seconds / each <= 5) ?? 60;
  const count = Math.floor(seconds / step);
  return Array.from({ length: count }, (_, i) => last - step * (count - i));
}

function timesAgo({ scales }: UPlot, ticks: readonly number[]): string[] {
  return ticks.map((at) => {
    const seconds = Math.round((scales.x?.max ?? 0) - at);
    return seconds % 60 === 0 ? `−${seconds / 60} min` : `−${seconds} s`;
  });
}

/** Aligns all series on the same timestamps, as uPlot requires. */
function tableOf(lines: readonly Line[]): UPlot.AlignedData {
  const timestamps = [...new Set(lines.flatMap(({ points }) => points.map(({ at }) => at)))].sort(
    (a, b) => a - b,
  );
  const columns = lines.map(({ points }) => {
    const values = new Map(points.map(({ at, value }) => [at, value]));
    return timestamps.map((at) => values.get(at) ?? null);
  });
  return [timestamps, ...columns];
}
