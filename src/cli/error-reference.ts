/** Generates the tables of docs/errors.md, with the codes grouped by who has to act on them. */
import { errorCodes, refusalCodes } from '../base/errors.ts';
import { etcdErrorCodes } from '../base/etcd-error-codes.ts';
import { errorRemedies, genericRemedies } from './error-remedies.ts';

const known = { ...errorCodes, ...refusalCodes };
type Code = keyof typeof known;

interface Section {
  readonly title: string;
  /** Matches the section's codes. The first section that matches a code lists it. */
  readonly pattern: RegExp;
  /** Replaces the remedies, for codes that few readers act on. */
  readonly note?: string;
}

/** Matches any of the whitespace-separated codes, in which `*` is a wildcard. */
function anyOf(codes: string): RegExp {
  return new RegExp(`^(${codes.trim().replaceAll('*', '.*').split(/\s+/).join('|')})$`);
}

const sections: readonly Section[] = [
  {
    title: 'Using the store',
    pattern: anyOf(`
      aborted access-denied answer-not-kept authentication-failed closing compacted invalid-config
      invalid-input invalid-name item-* job-not-scheduled lock-lost lock-taken no-leader no-space
      out-of-range outcome-unknown request-too-large reserved-key step-limit store-overloaded
      subscriber-behind timeout too-many-operations unsupported-value value-too-large`),
  },
  {
    title: 'Writing a state machine',
    pattern: anyOf(`
      changes-compacted command-failed entry-too-large group-* leadership-lost machine-* over-quota
      plain-state-too-large read-only session-expired stale-term unknown-command unknown-group
      version-not-active wrong-machine`),
  },
  {
    title: 'Operating a cluster',
    pattern: anyOf(`
      ambiguous-member backup-damaged bucket-* cluster-restored corrupt-cluster directory-locked disk-*
      duplicate-member format-too-new identity-damaged insecure-listener log-damaged member-failed
      name-taken native-store-required not-a-member not-a-voter peer-failed quarantine-damaged removed
      removed-member replica-diverged restore-unfinished short-write snapshot-damaged store-damaged
      tls-failed unknown-member unsafe-change unsupported-platform version-mismatch vote-damaged
      wrong-cluster wrong-directory wrong-incarnation wrong-member wrong-secret`),
  },
  { title: 'Using gossip', pattern: anyOf('gossip-*') },
  {
    title: 'Using the etcd API',
    pattern: anyOf(Object.keys(etcdErrorCodes).join(' ')),
    note: "Most of these are etcd's own errors, with etcd's messages.",
  },
  {
    title: 'Files, networks and protocols',
    pattern: anyOf('*'),
    note: 'These appear mostly in logs and at startup.',
  },
];

function row(code: Code, { note }: Section): string {
  const { retryable, meaning } = known[code];
  const remedy = errorRemedies[code] ?? '';
  let text: string = meaning;
  if (note === undefined && !genericRemedies.includes(remedy)) {
    text = `${meaning.replace(/\.?$/, '.')} ${remedy}`;
  }
  return `| \`${code}\`${retryable ? '†' : ''} | ${text.replaceAll('|', '\\|')} |`;
}

/** Every code once, in a Markdown section for its audience. */
export function errorReference(): string {
  const codes = Object.keys(known).sort() as Code[];
  const blocks = sections.flatMap((section) => {
    const rows = codes
      .filter((code) => sections.find(({ pattern }) => pattern.test(code)) === section)
      .map((code) => row(code, section));
    const header = `| Code | ${section.note === undefined ? 'Meaning and remedy' : 'Meaning'} |`;
    const table = [header, '|---|---|', ...rows].join('\n');
    return [`## ${section.title}`, section.note ?? [], table].flat();
  });
  return `${blocks.join('\n\n')}\n`;
}
