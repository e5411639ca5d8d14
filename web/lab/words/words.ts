/** The laboratory's labels in the selected language. */
import { computed } from '@preact/signals';
import { language } from '../../words/language.ts';
import { en as enTours, type TourName, type TourWords } from '../tours/en.ts';
import { zh as zhTours } from '../tours/zh.ts';
import { en, type Words } from './en.ts';
import { zh } from './zh.ts';

const all = { en, zh } as const;
const allTours = { en: enTours, zh: zhTours } as const;

export const words = computed<Words>(() => all[language.value]);

export const tourWords = computed<Readonly<Record<TourName, TourWords>>>(
  () => allTours[language.value],
);
