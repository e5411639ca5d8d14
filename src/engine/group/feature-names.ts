/** Encodes the active features in log entries and group state. */
import type { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { type Feature, type Features, knownFeatures } from '../../base/features.ts';

export function writeFeatures(writer: ByteWriter, features: Features): ByteWriter {
  writer.number(features.size);
  for (const feature of features) writer.text(feature);
  return writer;
}

/** @throws QuorateError `version-mismatch` if a feature is from a later release */
export function readFeatures(reader: ByteReader): Features {
  const names = reader.list(1, () => new TextDecoder().decode(reader.bytes()));
  for (const name of names) if (!isKnown(name)) throw featureMissing(name);
  return new Set(names as Feature[]);
}

function isKnown(name: string): name is Feature {
  return (knownFeatures as readonly string[]).includes(name);
}

/** The error for a member whose release or program is too old for the cluster. */
export function featureMissing(name: string, who = 'this release'): QuorateError {
  const text = `${who} does not support the feature "${name}", which the cluster uses: upgrade to a newer release`;
  return new QuorateError('version-mismatch', text, { details: { feature: name } });
}
