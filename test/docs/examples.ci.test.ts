/** Runs the examples in docs/. */
import { it } from 'vitest';
import { guideExamples, readmeExample } from './guide-examples.ts';
import { runExample } from './run-example.ts';

// The package tests run the service of Getting started, from an installed tarball.
const gettingStarted = guideExamples.find(({ place }) =>
  place.startsWith('docs/guides/getting-started.md'),
);
const examples = guideExamples.filter((each) => each !== gettingStarted && each !== readmeExample);

it.each(examples)('the example at $place runs and prints its documented output', ({ code }) =>
  runExample(code),
);
