/** Formats the commands and states of typed machines for reports. */
import type { Machine } from '../../engine/group/machine.ts';
import { decodeEntry } from '../../machine/command-wire.ts';
import { FrameReader } from '../../machine/machine-snapshot.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import { shownValue } from './shown.ts';

/** Formats a command as a call. Returns undefined for internal commands. */
export function typedCommand(bytes: Uint8Array): string | undefined {
  const entry = decodeEntry(bytes);
  if (entry.type !== 'command') return undefined;
  return `${entry.name}(${entry.input === undefined ? '' : shownValue(entry.input)})`;
}

/** Formats all state fields by name. */
export function typedState(machine: Machine): string {
  const frames = new FrameReader();
  const kinds = new Map<string, string>();
  const fields = new Map<string, unknown>();
  const chunks = machine.snapshot();
  for (let chunk = chunks.next(); chunk.done !== true; chunk = chunks.next()) {
    for (const frame of frames.chunk(chunk.value)) {
      if (frame.type === 'head') {
        for (const { name, kind } of frame.parts ?? []) kinds.set(name, kind);
      } else if (frame.type === 'plain') fields.set(frame.name, decodeValue(frame.bytes));
      else if (frame.type === 'entries') {
        const entries = (fields.get(frame.name) as [unknown, unknown][] | undefined) ?? [];
        fields.set(frame.name, [...entries, ...frame.entries]);
      }
    }
  }
  const texts = [...kinds].map(([name, kind]) => `${name}: ${fieldText(kind, fields.get(name))}`);
  return texts.join(', ');
}

function fieldText(kind: string, content: unknown): string {
  const entries = (content ?? []) as [unknown, unknown][];
  switch (kind) {
    case 'map':
    case 'ordered-map':
      return shownValue(new Map(entries));
    case 'set':
      return shownValue(entries.map(([key]) => key));
    case 'list':
      return shownValue(entries.map(([, value]) => value));
    case 'cell':
      return shownValue(entries[0]?.[1]);
    default:
      return shownValue(content);
  }
}
