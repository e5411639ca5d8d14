/** Generates the tables of docs/reference/errors.md, with the codes grouped by who has to act on them. */

/**
 * @typedef {object} Errors
 * @property {Record<string, { retryable: boolean, meaning: string }>} codes
 * @property {readonly string[]} etcdCodes
 * @property {Partial<Record<string, string>>} remedies
 * @property {readonly string[]} genericRemedies are stated once on the page, and left out of the rows
 */

/**
 * Matches any of the whitespace-separated codes, in which `*` is a wildcard.
 * @param {string} codes
 */
function anyOf(codes) {
  return new RegExp(`^(${codes.trim().replaceAll('*', '.*').split(/\s+/).join('|')})$`);
}

/**
 * The first section that matches a code lists it. A section with a note has no remedies.
 * @param {readonly string[]} etcdCodes
 */
const sectionsOf = (etcdCodes) => [
  {
    title: 'Using the store',
    pattern: anyOf(`
      aborted access-denied answer-not-kept authentication-failed closing compacted invalid-config
      invalid-input invalid-name item-* job-not-scheduled lock-lost lock-taken no-leader no-space
      out-of-range outcome-unknown output-too-large request-too-large reserved-key step-limit store-overloaded
      subscriber-behind tenant-full timeout too-many-operations unsupported-value value-too-large
      session-conflict workflow-mismatch`),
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
      ambiguous-member backup-damaged bucket-* cluster-restored writes-lost corrupt-cluster directory-locked disk-*
      duplicate-member format-too-new identity-damaged insecure-listener log-damaged member-failed
      name-taken native-store-required not-a-member not-a-voter peer-failed quarantine-damaged removed
      removed-member replica-diverged restore-unfinished short-write snapshot-damaged store-damaged
      tls-failed unknown-member unsafe-change unsupported-platform version-mismatch vote-damaged
      wrong-cluster wrong-directory wrong-incarnation wrong-member wrong-secret`),
  },
  { title: 'Using gossip', pattern: anyOf('gossip-*') },
  {
    title: 'Using the etcd API',
    pattern: anyOf(etcdCodes.join(' ')),
    note: "Most of these are etcd's own errors, whose messages say little more than their codes.",
    isList: true,
  },
  {
    title: 'Files, networks and protocols',
    pattern: anyOf('*'),
    note: 'These appear mostly in logs and at startup.',
  },
];

/**
 * Every code once, in a Markdown section for its audience.
 * @param {Errors} errors
 */
export function errorReference({ codes, etcdCodes, remedies, genericRemedies }) {
  const sections = sectionsOf(etcdCodes);
  const sorted = Object.entries(codes).sort(([a], [b]) => (a < b ? -1 : 1));
  const blocks = sections.flatMap((section) => {
    const { title, note } = section;
    const own = sorted.filter(
      ([code]) => sections.find(({ pattern }) => pattern.test(code)) === section,
    );
    const names = own.map(([code, { retryable }]) => `\`${code}\`${retryable ? '†' : ''}`);
    if (section.isList) return [`## ${title}`, note, names.join(',\n')];
    const rows = own.map(([code, { meaning }], at) => {
      const remedy = remedies[code] ?? '';
      const hasRemedy = note === undefined && !genericRemedies.includes(remedy);
      const text = hasRemedy ? `${meaning.replace(/\.?$/, '.')} ${remedy}` : meaning;
      return `| ${names[at]} | ${text.replaceAll('|', '\\|')} |`;
    });
    const header = `| Code | ${note === undefined ? 'Meaning and remedy' : 'Meaning'} |`;
    return [`## ${title}`, note ?? [], [header, '|---|---|', ...rows].join('\n')].flat();
  });
  return `${blocks.join('\n\n')}\n`;
}
