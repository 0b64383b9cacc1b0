/** The writers of a volume: its setting, and the standing of its clients. */
import type { ClientView, VolumeInfoView, VolumeView } from '../../../../../api/admin.ts';
import { formatList } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { Badge, confirmAction, Notice, StrongName, toastResult } from '../../ui.ts';
import { clientName } from './client-counts.tsx';
import { addressOf } from './target.ts';

export function toggleWriters(volume: VolumeView): void {
  const isMany = !volume.manyWriters;
  const allowed = isMany ? 'many writers' : 'one writer';
  const name = <StrongName text={volume.name} />;
  confirmAction({
    title: `Allow ${allowed}?`,
    body: isMany ? (
      <p>All clients of {name} can then write at once. That corrupts every file system except a cluster file system.</p>
    ) : (
      <p>Only one client of {name} can then continue to write. The others get errors until they are restarted.</p>
    ),
    action: `Allow ${allowed}`,
    danger: true,
    async run() {
      const body = { writers: isMany ? 'many' : 'one' } as const;
      const { warnings } = await api('setVolumeWriters', { name: await addressOf(volume), body });
      toastResult(`${volume.name} now allows ${allowed}.`, warnings);
    },
  });
}

export function standingOf({ standing, readOnly }: ClientView) {
  if (standing === 'refused') return <Badge tone="danger">Refused</Badge>;
  if (standing === 'outdated') return <Badge tone="warning">Outdated</Badge>;
  if (standing === 'writer') return <Badge tone="good">Writer</Badge>;
  return readOnly ? <Badge>Read-only</Badge> : '';
}

export function RefusalNotice({ volume: { attached } }: { volume: VolumeInfoView }) {
  const refused = attached.filter(({ standing }) => standing === 'refused');
  if (refused.length === 0) return null;
  return (
    <Notice tone="warning">
      <strong>A writer was refused:</strong> {formatList(refused.map(clientName))}. Its writes fail. Stop it if it was
      started twice or disconnected. For a cluster file system, allow many writers and restart it.
    </Notice>
  );
}
