/** Renders what an operator must update after a promotion, and the snapshots that stay behind. */
import type { OutdatedReference, ReplacementReport } from '../../../api/volumes/replacements.ts';
import { table } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';

const MAX_SHOWN_SNAPSHOTS = 5;

const REMEDIES: Record<OutdatedReference['kind'], string> = {
  definition: 'Generate each definition that has an old id again, with `volume uri NAME --pinned` or --guest.',
  device: 'On the host of each device, run `volume unmap id:OLD` or `volume close id:OLD`, and map the new volume.',
  client: 'Stop each client first: a volume with clients cannot be replaced.',
  claim: 'Give each claim its new handle, with `kubernetes replacements`.',
};

export function replacementSections({ outdatedReferences = [], replacedVolumes = [] }: ReplacementReport): string[] {
  const rows = outdatedReferences.map(({ volume, kind, reference, remote }) => [
    volume,
    kind,
    kind === 'claim' ? '-' : remote ? 'other' : 'this',
    kind === 'device' || kind === 'client' ? `at node ${reference}` : reference,
  ]);
  const remedies = new Set(outdatedReferences.map(({ kind }) => REMEDIES[kind]));
  const snapshots = replacedVolumes
    .filter(({ snapshots }) => snapshots.length > 0)
    .map(({ name, snapshots }) => visible(`These snapshots stay with '${name}': ${listOf(snapshots)}.`));
  const writable = replacedVolumes.filter((each) => each.writable).map(({ name }) => name);
  const state =
    writable.length > 0
      ? visible(`These old volumes stay writable, so a guest with an old id gets outdated data: ${listOf(writable)}.`)
      : 'The old volumes refuse writers until `volume accept`.';
  return [
    rows.length === 0 ? '' : table(['VOLUME', 'NEEDS AN UPDATE', 'SITE', 'OLD REFERENCE'], rows),
    [...remedies, ...(replacedVolumes.length > 0 ? [state] : []), ...snapshots].join('\n'),
  ];
}

function listOf(names: readonly string[]): string {
  const more = names.length - MAX_SHOWN_SNAPSHOTS;
  return names.slice(0, MAX_SHOWN_SNAPSHOTS).join(', ') + (more > 0 ? ` and ${more} more` : '');
}
