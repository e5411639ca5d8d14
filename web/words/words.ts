/** Localized labels, numbers, sizes and times. */
import { computed } from '@preact/signals';
import { sizeText as sizeIn } from '../../src/base/size-text.ts';
import { en, type Words } from './en.ts';
import { language } from './language.ts';
import { zh } from './zh.ts';

const all = { en, zh } as const;

/** The labels in the selected language, read as `words.value.…`. */
export const words = computed<Words>(() => all[language.value]);

const tag = computed(() => (language.value === 'zh' ? 'zh-CN' : 'en-GB'));
const numbers = computed(() => new Intl.NumberFormat(tag.value, { maximumFractionDigits: 1 }));
const clockTimes = computed(() => new Intl.DateTimeFormat(tag.value, { timeStyle: 'medium' }));
const days = computed(
  () => new Intl.DateTimeFormat(tag.value, { dateStyle: 'medium', timeStyle: 'medium' }),
);

export function numberText(value: number): string {
  return numbers.value.format(value);
}

export function sizeText(bytes: number): string {
  return sizeIn(bytes, numberText);
}

/** The time of day, with the date unless it is today. */
export function timeText(atMs: number): string {
  const at = new Date(atMs);
  const isToday = at.toDateString() === new Date().toDateString();
  return (isToday ? clockTimes : days).value.format(at);
}

/** Formats a duration with its largest one or two units. */
export function spanText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  const parts = [
    [Math.floor(seconds / 86_400), 'd'],
    [Math.floor(seconds / 3_600) % 24, 'h'],
    [Math.floor(seconds / 60) % 60, 'min'],
    [seconds % 60, 's'],
  ] as const;
  const first = parts.findIndex(([count]) => count > 0);
  if (first < 0) return '0 s';
  return parts
    .slice(first, first + 2)
    .filter(([count]) => count > 0)
    .map(([count, unit]) => `${count} ${unit}`)
    .join(' ');
}

/** Like {@link spanText}, with more precision below a minute. */
export function durationText(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  return ms < 60_000 ? `${numberText(ms / 1_000)} s` : spanText(ms);
}
