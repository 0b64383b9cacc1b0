/** The texts about the changed defaults that affect a cluster. Browsers load this file. */
import type { Output } from '../admin.ts';

export type UpgradeChange = Output<'upgradePlan'>['changes'][number];

const SHOWN_NAMES = 10;
/** Aligns each text with its wrapped lines. */
const LABEL_WIDTH = 9;

export const OTHER_CHANGES =
  'Changes to scripts, clients and hosts cannot be detected: read "Upgrading" in CHANGELOG.md.';

/** Returns the labelled lines below the text of a change. */
export function detailsOf({ affected, count, unchecked, step }: UpgradeChange): [label: string, text: string][] {
  const shown = affected.slice(0, SHOWN_NAMES);
  const more = count > shown.length ? ` and ${count - shown.length} more` : '';
  const found: [string, string][] = count === 0 ? [] : [['Found', shown.join(', ') + more]];
  return [...found, ...unchecked.map((text): [string, string] => ['Unknown', text]), ['Step', step]];
}

/** For a terminal. `wrap` formats a text after its label. */
export function describeChanges(changes: readonly UpgradeChange[], wrap: (label: string, text: string) => string) {
  const heading =
    changes.length === 0
      ? 'The checks have found no changed default that affects this cluster.'
      : 'These changed defaults affect this cluster, or could not be checked:';
  const paragraphs = changes.map((each) =>
    [
      wrap(`[${each.code}]`, each.change),
      ...detailsOf(each).map(([label, text]) => wrap(`${label}:`.padStart(LABEL_WIDTH), text)),
    ].join('\n'),
  );
  return [heading, ...paragraphs, OTHER_CHANGES].join('\n\n');
}
