import { expect, it } from 'vitest';
import { DiskModel } from '../../../test/engine/disk-model.ts';
import type { QuorateError } from '../../base/errors.ts';
import { DiskRequests } from '../log/disk-requests.ts';
import { joiningIncarnation } from './join-incarnation.ts';

it('a joining process generates its incarnation number only once, even if the file that stores it is temporarily unreadable', () => {
  const [model, disk] = [new DiskModel(), new DiskRequests()];
  let drawn = 6;
  const ask = (): number | QuorateError | undefined => {
    let answer: number | QuorateError | undefined;
    joiningIncarnation(
      disk,
      () => ++drawn,
      (incarnation) => {
        answer = incarnation;
      },
    );
    model.settle(disk);
    return answer;
  };
  expect(ask()).toBe(7);
  model.fault = ({ type }) => (type === 'read-whole' ? 'disk-failed' : undefined);
  expect(ask()).toMatchObject({ code: 'disk-failed' });
  model.fault = () => undefined;
  expect(ask()).toBe(7);
  expect(drawn).toBe(7);
});
