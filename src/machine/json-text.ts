/**
 * A lossless JSON encoding for exports. A value that JSON lacks becomes an object with a single
 * `$`-prefixed type tag:
 *
 *     {"$bigint":"123"}  {"$bytes":"AQI="}  {"$date":"2026-11-21T08:00:00.000Z"}  {"$date":null}
 *     {"$number":"NaN"}  {"$undefined":true}  {"$map":[[key,value]]}  {"$set":[value]}
 *     {"$object":[[name,value]]}   an object that has a field whose name begins with $
 */

import { stringifyJson } from '../base/json.ts';

/** @param value any encodable value from a machine's state */
export function jsonText(value: unknown): string {
  switch (typeof value) {
    case 'undefined':
      return '{"$undefined":true}';
    case 'bigint':
      return `{"$bigint":"${value}"}`;
    case 'number': {
      if (Number.isFinite(value) && !Object.is(value, -0)) return stringifyJson(value);
      return `{"$number":"${Object.is(value, -0) ? '-0' : value}"}`;
    }
    case 'object':
      return value === null ? 'null' : objectText(value);
    default:
      return stringifyJson(value);
  }
}

function objectText(value: object): string {
  if (Array.isArray(value)) return listText(value);
  if (value instanceof Uint8Array) return `{"$bytes":"${value.toBase64()}"}`;
  if (value instanceof Date)
    return `{"$date":${jsonText(Number.isNaN(value.getTime()) ? null : value.toISOString())}}`;
  if (value instanceof Map) return `{"$map":${pairsText([...value])}}`;
  if (value instanceof Set) return `{"$set":${listText([...value])}}`;
  const fields = Object.entries(value);
  if (fields.some(([name]) => name.startsWith('$'))) return `{"$object":${pairsText(fields)}}`;
  return `{${fields.map(([name, field]) => `${stringifyJson(name)}:${jsonText(field)}`).join(',')}}`;
}

function listText(values: readonly unknown[]): string {
  return `[${Array.from(values, jsonText).join(',')}]`;
}

function pairsText(pairs: readonly (readonly [unknown, unknown])[]): string {
  return `[${pairs.map(([key, value]) => `[${jsonText(key)},${jsonText(value)}]`).join(',')}]`;
}
