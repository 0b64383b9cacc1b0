/** The events of the trash and of protection. */
import type { VolumeRecord } from '../../registry/index.ts';
import { formatRetention } from '../../terminal/times.ts';
import type { Describers } from './description.ts';

const withPreviousName = (record: VolumeRecord) => ({ ...record, name: record.trashed!.name });
const subject = ({ kind, name }: VolumeRecord) => `${kind === 'snapshot' ? 'Snapshot' : 'Volume'} ${name}`;

export const TRASH_EVENTS = {
  trash: ({ value, command: { retentionMs } }) => {
    const record = withPreviousName(value);
    const message = `${subject(record)} was moved to the trash for ${formatRetention(retentionMs)}`;
    return { type: 'volume.removed', message, volumes: [record], details: { retentionMs } };
  },
  restoreFromTrash: ({ value: record }) => ({
    type: 'volume.restored',
    message: `${subject(record)} was restored from the trash`,
    volumes: [record],
  }),
  purgeTrash: ({ changes, command: { isExpiry } }) => {
    const volumes = changes.flatMap((change) => (change.kind === 'removed' ? withPreviousName(change.volume) : []));
    const what = volumes.length === 1 ? `${subject(volumes[0]!)} was` : `${volumes.length} entries were`;
    const message = `${what} purged from the trash${isExpiry ? ' at the end of the retention' : ''}`;
    return { type: 'trash.purged', message, volumes, details: { count: volumes.length, expired: isExpiry } };
  },
  setTrashRetention: ({ command: { retentionMs } }) => ({
    type: 'trash.retentionChanged',
    message: `The retention of the trash was set to ${formatRetention(retentionMs)}`,
    details: { retentionMs },
  }),
  advanceTrashClock: null,
  protect: ({ value: record }) => ({
    type: record.protected ? 'volume.protected' : 'volume.unprotected',
    message: `${subject(record)} is ${record.protected ? 'now' : 'no longer'} protected`,
    volumes: [record],
  }),
} satisfies Partial<Describers>;
