/** The list of tours, or the current step of one. */
import { Section } from '../../parts/basics.tsx';
import { act, isBusy } from '../state/laboratory.ts';
import { isPlaying, moment, play } from '../state/player.ts';
import {
  type ActiveTour,
  activeTour,
  endTour,
  repeatPreviousStep,
  startTour,
} from '../state/tour.ts';
import type { TourName } from '../tours/en.ts';
import { tours } from '../tours/tours.ts';
import { tourWords, words } from '../words/words.ts';

export function Tours() {
  const text = words.value;
  if (activeTour.value !== undefined) return <CurrentStep activeTour={activeTour.value} />;
  return (
    <Section title={text.tours}>
      <ul class="tours">
        {Object.entries(tourWords.value).map(([name, { title, about }]) => (
          <li key={name}>
            <button type="button" onClick={() => void startTour(name as TourName)}>
              <strong>{title}</strong>
              <span class="soft small">{about}</span>
            </button>
          </li>
        ))}
      </ul>
    </Section>
  );
}

function CurrentStep({ activeTour: { name, step } }: { readonly activeTour: ActiveTour }) {
  const text = words.value;
  const { title, steps } = tourWords.value[name];
  const { action } = tours[name].steps[step]!;
  const isLast = step === steps.length - 1;
  const suggestedAction = action?.(moment.value);
  return (
    <section class="tour-step" aria-label={title}>
      <header>
        <h2>{title}</h2>
        <span class="small soft">{text.stepOf(step + 1, steps.length)}</span>
      </header>
      <p aria-live="polite">{steps[step]}</p>
      <div class="tools">
        {suggestedAction !== undefined && (
          <button
            type="button"
            class="button"
            disabled={isBusy.value}
            onClick={() => void act(suggestedAction)}
          >
            {text.doIt}
          </button>
        )}
        {suggestedAction === undefined && !isLast && (
          <button type="button" class="button main" disabled={isPlaying.value} onClick={play}>
            {text.continueTour}
          </button>
        )}
        {step > 0 && (
          <button type="button" class="button plain" onClick={() => void repeatPreviousStep()}>
            {text.previousStep}
          </button>
        )}
        <button type="button" class="button plain" onClick={endTour}>
          {isLast ? text.close : text.endTour}
        </button>
      </div>
    </section>
  );
}
