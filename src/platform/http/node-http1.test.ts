/** A response that ends while its socket is corked keeps its body. */
import { expect, test } from 'vitest';
import { act, ask, untilReal } from '../../../test/ports/harness.ts';
import type { HttpExchange, HttpListener } from '../../ports/http.ts';
import { NodeHttp } from './node-http.ts';

const world = { until: untilReal };

test.each([1, 100_000])(
  'sends %i-byte chunks written in the same tick as the headers',
  async (length) => {
    const chunks = ['a'.repeat(length), 'b'.repeat(length)];
    const exchange = (each: HttpExchange): void => {
      each.respond(200, {});
      for (const chunk of chunks) each.write(Buffer.from(chunk));
      each.end();
    };
    const listener = await ask<HttpListener>(world, (answer) => {
      new NodeHttp().listen({ address: { host: '127.0.0.1', port: 0 } }, { exchange }, answer);
    });
    try {
      const response = await fetch(`http://127.0.0.1:${listener.address.port}/`);
      expect(await response.text()).toBe(chunks.join(''));
    } finally {
      await act(world, (done) => listener.close(0, done));
    }
  },
);
