/** Tests the console's checks of the host, origin and content type of browser requests. */
import { expect, it } from 'vitest';
import type { HttpRequest } from '../ports/http.ts';
import { rejectionOf } from './guards.ts';

const json = { 'content-type': 'application/json' };

function asked(more: Partial<HttpRequest> = {}, hostNames: readonly string[] = []) {
  const request = { version: 1, method: 'POST', path: '/ui/api/put', headers: json } as const;
  return rejectionOf({ ...request, authority: '127.0.0.1:2379', ...more }, hostNames);
}

it.each(['127.0.0.1:2379', 'localhost:2379', '[::1]:2379', 'LOCALHOST', 'db.internal:2379'])(
  'accepts the host %s',
  (authority) => {
    expect(asked({ authority }, ['db.internal'])).toBeUndefined();
  },
);

it.each(['evil.example:2379', '', 'db.internal.evil.example', 'localhost.evil.example'])(
  'rejects the unknown host "%s" to prevent DNS rebinding',
  (authority) => {
    expect(asked({ authority }, ['db.internal'])).toContain('not allowed for this server');
  },
);

it('accepts same-origin requests and rejects other origins', () => {
  const from = (origin: string) => asked({ headers: { ...json, origin } });
  expect(from('http://127.0.0.1:2379')).toBeUndefined();
  expect(from('https://127.0.0.1:2379')).toBeUndefined();
  for (const origin of ['http://127.0.0.1:2380', 'http://localhost:2379', 'null', 'file://']) {
    expect(from(origin)).toContain('not allowed');
  }
});

it('behind a proxy that changes the host, accepts a known origin that the browser calls its own', () => {
  const from = (origin: string, site: string) =>
    asked({ headers: { ...json, origin, 'sec-fetch-site': site } }, ['shop.example']);
  expect(from('https://shop.example:8443', 'same-origin')).toBeUndefined();
  expect(from('https://shop.example:8443', 'same-site')).toContain('not allowed');
  expect(from('https://evil.example', 'same-origin')).toContain('Host header');
});

it('allows cross-site navigation but rejects other cross-site requests', () => {
  const site = { 'sec-fetch-site': 'cross-site' };
  expect(asked({ headers: { ...json, ...site } })).toContain('cross-site');
  expect(asked({ method: 'GET', headers: site })).toContain('cross-site');
  const link = { ...site, 'sec-fetch-mode': 'navigate' };
  expect(asked({ method: 'GET', headers: link })).toBeUndefined();
});

it('rejects the content types that an HTML form can send', () => {
  for (const type of ['text/plain', 'application/x-www-form-urlencoded', 'multipart/form-data']) {
    expect(asked({ headers: { 'content-type': type } })).toContain('application/json');
  }
});
