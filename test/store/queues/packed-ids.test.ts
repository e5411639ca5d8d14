/** Which items share a record. Their ids and sizes decide it, as part of the stored format. */
import { expect, it } from 'vitest';
import { RuleRig } from '../support/rule-rig.ts';

const stem = '000000000000001-ab.';
const prefix = 'quorate/queue/q/waiting/';

it('ids that differ in a final hexadecimal digit share a record, and similar ids get their own', () => {
  const t = new RuleRig();
  const apart = [
    ...[':', '`', 'g', '-', '00'].map((end) => stem + end),
    `0${stem}0`,
    `${stem.slice(1)}0`,
  ];
  const ids = [...[...'09af'].map((digit) => stem + digit), ...apart];
  for (const id of ids) t.push(id);
  expect(t.records(`#${prefix}`)).toEqual([`#${prefix}${stem}`]);
  expect(t.records(prefix)).toEqual(apart.map((id) => prefix + id).sort());
  expect(t.claim({ max: 20 }).grants.map(({ id }) => id)).toEqual(ids);
});

it('an item above 1 KiB gets its own record, and both it and its neighbour keep their payloads', () => {
  const t = new RuleRig();
  t.push(`${stem}0`, {}, new Uint8Array(1_024));
  t.push(`${stem}1`, {}, new Uint8Array(1_025));
  expect(t.records(prefix)).toEqual([`${prefix}${stem}1`]);
  t.claim({ max: 2 });
  expect(t.blobs.map(({ length }) => length)).toEqual([1_024, 1_025]);
});
