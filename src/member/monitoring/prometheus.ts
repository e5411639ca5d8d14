/**
 * The classes of prom-client that Quorate uses. Its main module also loads OpenTelemetry, `node:cluster`
 * and the process collectors. The imports are static because `metricsRegistry` is a synchronous getter
 * that must work in bundles too.
 */
/// <reference path="../../../types/prom-client.d.ts" />
import type * as client from 'prom-client';
import counter from 'prom-client/lib/counter.js';
import gauge from 'prom-client/lib/gauge.js';
import histogram from 'prom-client/lib/histogram.js';
import registry from 'prom-client/lib/registry.js';

export const Counter = counter as typeof client.Counter;
export type Counter<Label extends string = string> = client.Counter<Label>;

export const Gauge = gauge as typeof client.Gauge;
export type Gauge<Label extends string = string> = client.Gauge<Label>;

export const Histogram = histogram as typeof client.Histogram;
export type Histogram<Label extends string = string> = client.Histogram<Label>;

export const Registry = registry as typeof client.Registry;
export type Registry = client.Registry;
