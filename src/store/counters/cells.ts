/**
 * The cells of one kind that a store has used lately, by their names. Whoever asks for the same name shares what is
 * known of it, and what is wanted at the same time is written at once.
 */

import { type NamedKind, namedKey } from '../key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { Cell, type CellKind } from './cell.ts';

const rememberedMax = 10_000;

export class Cells<State> {
  readonly #core: Core;
  readonly #named: NamedKind;
  readonly #kind: CellKind<State>;
  readonly #cells = new Map<string, Cell<State>>();

  constructor(core: Core, named: NamedKind, kind: CellKind<State>) {
    this.#core = core;
    this.#named = named;
    this.#kind = kind;
  }

  /** @throws QuorateError `invalid-name` */
  of(name: string): Cell<State> {
    const known = this.#cells.get(name);
    const cell = known ?? new Cell(this.#core, namedKey(this.#named, name), this.#kind);
    // Who was asked last comes last, and whoever is first is forgotten first.
    this.#cells.delete(name);
    this.#cells.set(name, cell);
    for (const [eldest, { idle }] of this.#cells) {
      if (this.#cells.size <= rememberedMax || !idle) break;
      this.#cells.delete(eldest);
    }
    return cell;
  }
}
