/** Tracks which machine versions members support, and which states a definition can restore. */
import { assert } from '../base/assert.ts';
import { QuorateError } from '../base/errors.ts';
import type { MachineFacts } from '../engine/group/machine.ts';
import { partsOf, partsText, sameParts } from './part-metadata.ts';
import type { DefinitionFacts } from './shape.ts';

/** The maximum number of members whose supported machine version is remembered. */
const announcedMax = 256;

/**
 * Returns the definition of a version.
 * @throws QuorateError `machine-too-old`, `machine-too-new`: this program cannot continue
 */
export function knownVersion(definition: DefinitionFacts, version: number): DefinitionFacts {
  const known = definition.chain.find((each) => each.version === version);
  if (known !== undefined) return known;
  const { version: newest, base } = definition;
  const text = `the group runs machine version ${version}, but this member supports only ${base} to ${newest}`;
  if (version > newest) throw new QuorateError('machine-too-old', text);
  const until = 'until `group.version.fromMayGo` is true on every member';
  throw new QuorateError(
    'machine-too-new',
    `${text}: \`from\` must include version ${version} ${until}`,
  );
}

/** @throws QuorateError `wrong-machine`, and as {@link knownVersion} */
export function checkFacts(definition: DefinitionFacts, metadata: MachineFacts): void {
  const { kind, version, parts } = metadata;
  if (kind !== 'typed') {
    throw new QuorateError(
      'wrong-machine',
      `the stored state belongs to a machine of kind ${kind}`,
    );
  }
  // Before the first command there is no state.
  if (version === 0) return;
  const own = partsOf(knownVersion(definition, version).state);
  if (sameParts(own, parts)) return;
  const text = `the stored state has ${partsText(parts)}, but the machine defines ${partsText(own)}: add, rename or remove a state field only with a new \`version\``;
  throw new QuorateError('wrong-machine', text);
}

/** Records the version that a member supports, evicting the oldest announcement if full. */
export function noteVersion(announced: Map<number, number>, member: number, version: number): void {
  if (announced.size >= announcedMax && !announced.has(member)) {
    const [oldest] = announced.keys();
    assert(oldest !== undefined, 'a full table must have a first entry');
    announced.delete(oldest);
  }
  announced.set(member, version);
}
