/** The console call that says what uses the store's space. */
import { spaceUsage } from '../store/runtime/space-usage.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';

export const spaceCalls: DataCalls = {
  space: withStore('read', async (_fields, { client }) => ({
    usage: await client.retry({}, (limits) => spaceUsage(client.backend, limits)),
  })),
};
