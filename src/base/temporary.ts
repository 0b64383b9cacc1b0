/**
 * Recognizes the volumes and snapshots that a program has created for its own use. Being temporary is necessary for an
 * automatic removal, but never sufficient: each kind has its own further conditions.
 */
import { EXPORT_LABEL, UNFINISHED_LABEL } from './labels.ts';
import { MAX_VOLUME_NAME_BYTES } from './names.ts';

type TemporaryKind =
  /** The leader removes it unless it is protected, a base, held by a session, or awaits an adoption. */
  | 'backup'
  /** The exporting node removes it unless it was renamed or protected, or predates a recovery. */
  | 'export'
  /** An import or a restore. It ends with its session or its node's liveness epoch; a recovery keeps it as doubtful. */
  | 'import'
  /** The template of mkfs. After a crash it proves which sectors are not the user's, so only a mount removes it. */
  | 'format'
  /** The clone for a journal replay, or its snapshot. The host removes them at the unmount, or at its next mount. */
  | 'replay'
  /** A volume that CSI has not returned yet. The driver removes it only if its preparation is refused for good. */
  | 'claim';

/** A registry record, a view of the API, or only the kind and name of a future record. */
interface Marks {
  readonly kind: string;
  readonly name: string;
  readonly id?: number | string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly importer?: string | null;
}

const BACKUP_NAME = /@archipelago-backup-[0-9a-f]{16}$/;
const FORMAT_NAME = /^archipelago-format-\d+$/;
const REPLAY_NAME = /^archipelago-replay-\d+-/;

/** Returns null for a permanent record. A record with the marks of several kinds has the first of them. */
export function temporaryKindOf({ id, kind, name, labels = {}, importer = null }: Marks): TemporaryKind | null {
  // The name decides, because a backup sets its labels only after the snapshot exists.
  if (kind === 'snapshot' && BACKUP_NAME.test(name)) return 'backup';
  if (kind === 'snapshot' && EXPORT_LABEL in labels) return 'export';
  if (importer !== null) return 'import';
  if (FORMAT_NAME.test(name)) return 'format';
  if (REPLAY_NAME.test(name)) return 'replay';
  return id !== undefined && labels[UNFINISHED_LABEL] === String(id) ? 'claim' : null;
}

/** Truncates the name at a character boundary if the result would be too long. The suffix must be ASCII. */
export function withSuffix(name: string, suffix: string): string {
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(MAX_VOLUME_NAME_BYTES - suffix.length));
  return name.slice(0, read) + suffix;
}

export const backupSnapshotName = (volume: string, backupId: string) =>
  withSuffix(volume, `@archipelago-backup-${backupId}`);

export function formatTemplateName(volumeId: string): string {
  return `archipelago-format-${volumeId}`;
}

export function replayCloneName(volumeId: string, node: string): string {
  return `archipelago-replay-${volumeId}-${node}`;
}
