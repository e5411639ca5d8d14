/** The key tree, with lazily loaded folders and arrow-key navigation. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { compareBytes } from '../../src/base/compare-bytes.ts';
import type { TreeLevel, TreeNode } from '../../src/console/protocol.ts';
import { QueryProblem } from '../parts/query-problem.tsx';
import { bytesOf, bytesOfLine, lineOf } from '../state/bytes.ts';
import {
  covers,
  type EtcdRange,
  overlapOf,
  prefixOf,
  rangeOfPrefix,
  readable,
  separatorBytes,
  startsWith,
} from '../state/key-ranges.ts';
import { useGrowing } from '../state/query.ts';
import { goTo, route } from '../state/route.ts';
import { numberText, words } from '../words/words.ts';
import { rangeText } from './range-text.ts';

export function KeyTree() {
  const text = words.value;
  const ranges = readable.value;
  const canReadAll = ranges.length === 1 && ranges[0]?.key === '';
  if (ranges.length === 0) return <p class="empty">{text.nothingReadable}</p>;
  return (
    <div class="tree" role="tree" aria-label={text.keys} onKeyDown={navigateByKey}>
      {canReadAll ? (
        <Level prefix={new Uint8Array()} range={ranges[0]!} depth={0} />
      ) : (
        ranges.map((range) => <Granted key={`${range.key} ${range.end}`} range={range} />)
      )}
    </div>
  );
}

/** A key range that a role grants, shown as its own tree root. */
function Granted({ range }: { readonly range: EtcdRange }) {
  const key = bytesOf(range.key);
  if (range.end === '') return <Leaf name={lineOf(key)} path={key} depth={0} />;
  const prefix = prefixOf(range);
  const name = prefix === undefined ? rangeText(range) : lineOf(key);
  return <Folder name={name} prefix={prefix ?? new Uint8Array()} range={range} depth={0} />;
}

interface LevelProps {
  readonly prefix: Uint8Array;
  readonly range: EtcdRange;
  readonly depth: number;
}

function Level({ prefix, range, depth }: LevelProps) {
  const text = words.value;
  const fields = {
    prefix: prefix.toBase64(),
    separator: separatorBytes.value,
    from: range.key,
    until: range.end,
  };
  const { value: pages, problem, more } = useGrowing<TreeLevel>('tree', fields, 'from');
  const nodes = pages?.flatMap((page) => page.nodes);
  if (problem !== undefined) return <QueryProblem problem={problem} />;
  if (nodes === undefined) return <p class="soft">{text.loading}</p>;
  if (nodes.length === 0) return <p class="empty">{text.noKeys}</p>;
  const keysLeft = nodes.reduce(
    (left, node) => left - (node.kind === 'key' ? 1 : node.keys),
    pages![0]!.keys,
  );
  const [chosen, next] = [selectedKeyIn(prefix, range), pages!.at(-1)!.next];
  return (
    <>
      {nodes.map((node) => (
        <Node
          key={`${node.kind} ${node.key}`}
          node={node}
          prefix={prefix}
          range={range}
          depth={depth}
        />
      ))}
      {more !== undefined && (
        <button type="button" class="button plain" onClick={more}>
          {text.more} <span class="soft">{text.keysLeft(numberText(keysLeft))}</span>
        </button>
      )}
      {chosen && next !== undefined && compareBytes(chosen, bytesOf(next)) >= 0 && (
        <Leaf name={lineOf(chosen.subarray(prefix.length))} path={chosen} depth={depth} />
      )}
    </>
  );
}

function Node({ node, prefix, range: outer, depth }: LevelProps & { readonly node: TreeNode }) {
  const path = bytesOf(node.key);
  const name = lineOf(path.subarray(prefix.length)) || lineOf(path);
  if (node.kind === 'key') return <Leaf name={name} path={path} depth={depth} />;
  // A role may grant only part of a folder.
  const range = overlapOf(rangeOfPrefix(path), outer);
  return <Folder name={name} prefix={path} range={range} depth={depth} keys={node.keys} />;
}

function Folder({
  name,
  prefix,
  range,
  depth,
  keys,
}: LevelProps & { readonly name: string; readonly keys?: number }) {
  const chosen = prefix.length > 0 ? selectedKeyIn(prefix, range)?.toBase64() : undefined;
  const [isOpen, setOpen] = useState(chosen !== undefined);
  useEffect(() => {
    if (chosen !== undefined) setOpen(true);
  }, [chosen]);
  return (
    <>
      <button
        type="button"
        role="treeitem"
        class="node folder"
        aria-expanded={isOpen}
        aria-level={depth + 1}
        style={{ '--depth': depth }}
        onClick={() => setOpen(!isOpen)}
      >
        <span class="node-name">{name}</span>
        {keys !== undefined && <span class="soft">{numberText(keys)}</span>}
      </button>
      {isOpen && (
        <fieldset aria-label={name}>
          <Level prefix={prefix} range={range} depth={depth + 1} />
        </fieldset>
      )}
    </>
  );
}

/** The key in the URL, if the folder contains it. A link and "Go to a key" reveal that key in the tree. */
function selectedKeyIn(prefix: Uint8Array, range: EtcdRange): Uint8Array | undefined {
  const key = bytesOfLine(route.value.details.get('key') ?? '');
  const isInside = key.length > 0 && startsWith(key, prefix);
  return isInside &&
    covers([{ ...range, key: range.key || 'AA==' }], { key: key.toBase64(), end: '' })
    ? key
    : undefined;
}

function Leaf({
  name,
  path,
  depth,
}: {
  readonly name: string;
  readonly path: Uint8Array;
  readonly depth: number;
}) {
  const line = lineOf(path);
  const isChosen = route.value.details.get('key') === line;
  const button = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (isChosen) button.current?.scrollIntoView({ block: 'nearest' });
  }, [isChosen]);
  return (
    <button
      ref={button}
      type="button"
      role="treeitem"
      class="node"
      aria-selected={isChosen}
      aria-level={depth + 1}
      style={{ '--depth': depth }}
      onClick={() => goTo('keys', { key: line })}
    >
      <span class="node-name">{name}</span>
    </button>
  );
}

function navigateByKey(event: KeyboardEvent & { readonly currentTarget: HTMLElement }): void {
  const items = [...event.currentTarget.querySelectorAll<HTMLElement>('[role=treeitem]')];
  const at = items.indexOf(document.activeElement as HTMLElement);
  const here = items[at];
  if (here === undefined) return;
  const isOpen = here.getAttribute('aria-expanded');
  const levelOf = (item: HTMLElement | undefined): number =>
    Number(item?.getAttribute('aria-level'));
  switch (event.key) {
    case 'ArrowDown':
      items[at + 1]?.focus();
      break;
    case 'ArrowUp':
      items[at - 1]?.focus();
      break;
    case 'Home':
      items[0]?.focus();
      break;
    case 'End':
      items.at(-1)?.focus();
      break;
    case 'ArrowRight':
      if (isOpen === 'false') here.click();
      else if (isOpen === 'true') items[at + 1]?.focus();
      break;
    case 'ArrowLeft':
      if (isOpen === 'true') here.click();
      else items.findLast((item, i) => i < at && levelOf(item) < levelOf(here))?.focus();
      break;
    default:
      return;
  }
  event.preventDefault();
}
