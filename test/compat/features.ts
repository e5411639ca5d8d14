/** The feature names of a cluster that has not been upgraded to a release yet. */
import { type Feature, featuresOf, type Release, releases } from '../../src/base/features.ts';

export function featuresBefore(release: Release): Set<Feature> {
  return new Set(featuresOf((each) => releases.indexOf(each) < releases.indexOf(release)));
}
