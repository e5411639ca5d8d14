/**
 * A checkout's public types as a graph. An edge is something a program can write: `.name` is a
 * property, `(0)` a parameter, `()` a result, `new(0)` a constructor parameter, `<0>` the argument
 * of a built-in generic such as Promise, and `:string` or `:"local"` a possible value.
 */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { API, ModifierFlags, SignatureKind, SymbolFlags } from 'typescript/sync';

/** @typedef {import('typescript/sync').Type} Type */
/** @typedef {import('typescript/sync').Symbol} TypeSymbol */
/** @typedef {Map<string, Type[]>} Edges */

export class TypeGraph {
  /** By `ENTRY#name` for values and `ENTRY#type:name` for types. @type {Edges} */
  exports = new Map();
  #api;
  #checker;
  /** @type {Map<number, [string, Type | undefined][]>} */
  #edges = new Map();

  /** @param {string} checkout */
  constructor(checkout) {
    const manifest = JSON.parse(readFileSync(path.join(checkout, 'package.json'), 'utf8'));
    this.#api = new API({ cwd: checkout });
    const openProjects = [path.join(checkout, 'tsconfig.json')];
    const [project] = this.#api.createSnapshot({ openProjects }).getProjects();
    if (project === undefined) throw new Error(`cannot load ${openProjects}`);
    this.#checker = project.checker;
    for (const entry of Object.keys(manifest.exports)) {
      const source = path.join(checkout, 'src', `${entry === '.' ? 'index' : entry}.ts`);
      const file = project.program.getSourceFile(source);
      const module = file && this.#checker.getSymbolAtLocation(file);
      if (module) this.#addExports(path.posix.join(manifest.name, entry), module);
    }
  }

  close() {
    this.#api.close();
  }

  /** Whether the reference leaves out this method. @param {Type} type */
  isHidden(type) {
    const tags = type.getSymbol()?.getJsDocTags(this.#checker) ?? [];
    return tags.some(({ name }) => name === 'internal' || name === 'hidden');
  }

  /** The edges of all these types together. @param {Type[]} types @returns {Edges} */
  edges(types) {
    /** @type {Edges} */
    const edges = new Map();
    for (const type of types.flatMap(constituents)) {
      const own = this.#edges.get(type.id) ?? [...this.#edgesOf(type)];
      this.#edges.set(type.id, own);
      for (const [step, target] of own)
        edges.set(step, (edges.get(step) ?? []).concat(target ?? []));
    }
    return edges;
  }

  /** @param {string} entry @param {TypeSymbol} module */
  #addExports(entry, module) {
    const checker = this.#checker;
    // A class exported with `export type` is not among the values, so its constructor is left out.
    const namespace = checker.getTypeOfSymbol(module);
    for (const symbol of namespace ? checker.getPropertiesOfType(namespace) : []) {
      const type = checker.getTypeOfSymbol(symbol);
      if (type) this.exports.set(`${entry}#${symbol.name}`, [type]);
    }
    for (const symbol of checker.getExportsOfModule(module)) {
      const target = symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
      if (!(target.flags & SymbolFlags.Type)) continue;
      this.exports.set(`${entry}#type:${symbol.name}`, [checker.getDeclaredTypeOfSymbol(target)]);
    }
  }

  /** @param {Type} type @returns {Generator<[string, Type | undefined]>} */
  *#edgesOf(type) {
    const checker = this.#checker;
    if (type.isStringLiteralType()) yield [`:"${encodeURI(type.value)}"`, undefined];
    else if (type.isBooleanLiteralType()) yield [':boolean', undefined];
    else if (type.isIntrinsicType() && primitives.includes(type.intrinsicName))
      yield [`:${type.intrinsicName}`, undefined];
    else if (type.isTypeReference() && isBuiltIn(type.getSymbol()))
      yield ['<0>', checker.getTypeArguments(type)[0]];
    else if (type.isObjectType()) yield* this.#membersOf(type);
  }

  /** @param {Type} type @returns {Generator<[string, Type | undefined]>} */
  *#membersOf(type) {
    const checker = this.#checker;
    for (const property of checker.getPropertiesOfType(type).filter(isPublic)) {
      yield [
        `.${property.name.replace(/^__(@\w+)@\d+$/, '$1')}`,
        checker.getTypeOfSymbol(property),
      ];
    }
    for (const kind of [SignatureKind.Call, SignatureKind.Construct]) {
      const prefix = kind === SignatureKind.Call ? '' : 'new';
      for (const signature of checker.getSignaturesOfType(type, kind)) {
        yield [`${prefix}()`, checker.getReturnTypeOfSignature(signature)];
        for (const [at, parameter] of signature.getParameters().entries()) {
          yield [`${prefix}(${at})`, checker.getTypeOfSymbol(parameter)];
        }
      }
    }
  }
}

const primitives = ['string', 'number', 'bigint'];

/** The members of a union or intersection. @param {Type} type @returns {Type[]} */
export function constituents(type) {
  return type.isUnionType() || type.isIntersectionType()
    ? type.getTypes().flatMap(constituents)
    : [type];
}

/** @param {TypeSymbol | undefined} symbol */
function isBuiltIn(symbol) {
  return symbol?.declarations.some((node) => node.path.endsWith('.d.ts')) ?? false;
}

/** @param {TypeSymbol} symbol */
function isPublic(symbol) {
  if (symbol.name.includes('#') || symbol.name === 'prototype' || isBuiltIn(symbol)) return false;
  const { modifierFlags = 0 } = Object(symbol.valueDeclaration?.resolve());
  return (modifierFlags & ModifierFlags.NonPublicAccessibilityModifier) === 0;
}
