/**
 * The reserved labels: state that the cluster and its integrations keep in the labels of a volume. Each has one row in
 * `RESERVED_LABELS`, and the code that copies, guards or drops labels reads that row. Browsers load this file.
 */

/** The account whose `snapshots` bucket shows a snapshot as an object. */
export const ACCOUNT_LABEL = 'archipelago/account';
/** Marks the snapshots of one group. The value is the id of the first. */
export const GROUP_LABEL = 'archipelago/group';
/** The reasons why a volume is not served after a recovery. Removing the label accepts the volume. */
export const DOUBT_LABEL = 'archipelago/doubtful';
/** Marks the snapshot of an export. The value is the node that must remove it. */
export const EXPORT_LABEL = 'archipelago/export';
/** Marks the snapshot of a running backup. The value is `NODE/LIVENESS_EPOCH`. */
export const BACKUP_SESSION_LABEL = 'archipelago/backup-session';
/** Followed by a target's key, marks a base. The value is a backup id, and setting it causes that backup's event. */
export const BACKUP_BASE_LABEL = 'archipelago/backup-base.';
/** Followed by a target's key, on a base: the id of its backup, if that has failed its last verification. */
export const BACKUP_DAMAGE_LABEL = 'archipelago/backup-damaged.';
/** Followed by a target's key, marks a snapshot that site backups store. That is no backup of its volume. */
export const BACKUP_PART_LABEL = 'archipelago/backup-part.';
/** With the value `true`, marks a snapshot whose protection comes from `gc adopt` and not from an operator. */
export const RECOVERED_LABEL = 'archipelago/recovered';
/** The open of `volume map --mount`, as `VOLUME NODE OPENING EARLIER`. A clone or a later open does not match it. */
export const MOUNTED_LABEL = 'archipelago/mounted';
/** Marks a snapshot that was taken without the sync of its volume's mount, as `REASON NODE`. */
export const UNSYNCED_LABEL = 'archipelago/unsynced';
/** Ganeti or Proxmox is removing the volume, so only nodes that have it open serve host devices. */
export const REMOVING_LABEL = 'archipelago/removing';
/** Version 0.3.0 ran mkfs on the volume itself, and set this label while it ran. */
export const FORMATTING_LABEL = 'archipelago/formatting';
/** Marks the object index as damaged until a repair or a clean check, on any node. The value is the reason. */
export const INDEX_DAMAGE_LABEL = 'archipelago/damaged';
/** On the object index: the time of a restored state, in ISO 8601. The users that were added later are lost. */
export const USERS_LOST_LABEL = 'archipelago/users-lost-since';

/** Marks a replaced volume until it is accepted. The value is the handle of the source of its successor. */
export const REPLACED_LABEL = 'archipelago/replaced-by';
/** Followed by a schedule's id: the volume may have this name without continuing that schedule's backups of it. */
export const RELEASED_LABEL = 'archipelago/released.';
/** With the value `true`, marks the clones of a standby's drill. */
export const DRILL_LABEL = 'standby-drill';
/** On a drill's clone: its own id, the handle of the followed volume and the id of the backup, separated by spaces. */
export const DRILL_SOURCE_LABEL = 'archipelago/drill-source';
/** CreateVolume has created the volume with this id, and has not returned it yet. */
export const UNFINISHED_LABEL = 'kubernetes/unfinished';
/** The id of the volume that the CSI driver has cloned. */
export const CLONE_SOURCE_LABEL = 'kubernetes/clone-of';
/** The snapshot that a StorageClass names as its origin. */
export const ORIGIN_LABEL = 'kubernetes/origin';
/** NAMESPACE/NAME of a volume's PersistentVolumeClaim. */
export const CLAIM_LABEL = 'kubernetes/claim';
/** NAMESPACE/NAME of a snapshot's VolumeSnapshot. */
export const SNAPSHOT_LABEL = 'kubernetes/snapshot';
/** TYPE:ACCESS_MODES[:MOUNT_OPTIONS], such as `block:ReadWriteMany` or `xfs:ReadWriteOnce:discard,noatime`. */
export const USAGE_LABEL = 'kubernetes/usage';
/** Ganeti finds a disk by this label, so two volumes must not have the same value. */
export const GANETI_LABEL = 'ganeti.volume';

/** `drop-on-snapshot` is for labels that let a cleanup remove or unprotect a snapshot. */
type Survival = 'keep' | 'drop' | 'drop-on-snapshot';

interface LabelPolicy {
  /** The lowest API role that may set or remove the label. */
  readonly role: 'operator' | 'admin';
  /** The move into the trash. */
  readonly trash: Survival;
  /**
   * A restore from a backup. Only a site restore applies a `site` label. A `binding` attaches a volume to an instance
   * or a claim, so it returns only if the volume replaces the original.
   */
  readonly restore: 'keep' | 'drop' | 'site' | 'binding';
  /** `gc adopt`, for a record from before the recovery. The lost history may have made that record permanent. */
  readonly recovery: Survival;
  /** The changes with which an operator keeps a record: a rename, a protection, a restore from the trash. */
  readonly keeping: Survival;
  /** How many such labels a volume may have beyond its limit, with the feature `extraLabels`. */
  readonly extra: number;
  /** The value is a volume id, which means another volume in another cluster. */
  readonly isVolumeId: boolean;
}

function policy(
  role: LabelPolicy['role'],
  trash: Survival,
  restore: LabelPolicy['restore'],
  recovery: Survival,
  keeping: Survival,
  extra: number,
  value?: 'id',
): LabelPolicy {
  return { role, trash, restore, recovery, keeping, extra, isVolumeId: value === 'id' };
}

const ORDINARY = policy('operator', 'keep', 'keep', 'keep', 'keep', 0);
const binding = (value?: 'id') => policy('operator', 'keep', 'binding', 'keep', 'keep', 0, value);

/**
 * A key that ends with `.` or `/` is a prefix, and the first matching row applies. Registry commands read `trash` and
 * `extra`, so a change of their result for any key needs a feature level. The sum of `extra` is limited by the 64 KiB
 * of a command and of a manifest's header.
 * @public Tests compare it with the manual and the Ganeti provider.
 */
// biome-ignore format: aligned columns
export const RESERVED_LABELS: Readonly<Record<string, LabelPolicy>> = {
  //                             role        trash   restore recovery            keeping             extra
  [ACCOUNT_LABEL]:        policy('admin',    'keep', 'site', 'keep',             'keep',             1),
  [GROUP_LABEL]:          policy('operator', 'keep', 'site', 'keep',             'keep',             1, 'id'),
  [DOUBT_LABEL]:          policy('admin',    'keep', 'drop', 'keep',             'keep',             1),
  [EXPORT_LABEL]:         policy('operator', 'keep', 'drop', 'drop-on-snapshot', 'drop-on-snapshot', 1),
  [BACKUP_SESSION_LABEL]: policy('operator', 'keep', 'drop', 'keep',             'keep',             1),
  [BACKUP_BASE_LABEL]:    policy('admin',    'keep', 'drop', 'keep',             'keep',             2),
  [BACKUP_PART_LABEL]:    policy('operator', 'keep', 'drop', 'keep',             'keep',             2),
  [RECOVERED_LABEL]:      policy('operator', 'keep', 'drop', 'keep',             'drop-on-snapshot', 1),
  [MOUNTED_LABEL]:        policy('operator', 'drop', 'drop', 'keep',             'keep',             1),
  [REMOVING_LABEL]:       policy('operator', 'drop', 'drop', 'keep',             'keep',             1),
  [FORMATTING_LABEL]:     policy('operator', 'keep', 'drop', 'keep',             'keep',             1),
  [INDEX_DAMAGE_LABEL]:   policy('operator', 'keep', 'drop', 'keep',             'keep',             1),
  [USERS_LOST_LABEL]:     policy('operator', 'keep', 'drop', 'keep',             'keep',             1),
  [BACKUP_DAMAGE_LABEL]:  policy('operator', 'keep', 'drop', 'keep',             'keep',             0),
  [REPLACED_LABEL]:       policy('operator', 'keep', 'drop', 'keep',             'keep',             0),
  [DRILL_SOURCE_LABEL]:   policy('operator', 'keep', 'drop', 'keep',             'keep',             0),
  [UNSYNCED_LABEL]:       policy('operator', 'keep', 'drop', 'keep',             'keep',             0),
  [RELEASED_LABEL]:       policy('admin',    'keep', 'drop', 'keep',             'keep',             0),
  'archipelago/':         policy('operator', 'keep', 'drop', 'keep',             'keep',             0),
  [UNFINISHED_LABEL]:     policy('operator', 'keep', 'drop', 'drop',             'keep',             1),
  [CLONE_SOURCE_LABEL]:   binding('id'),
  [ORIGIN_LABEL]:         binding(),
  [CLAIM_LABEL]:          binding(),
  [SNAPSHOT_LABEL]:       binding(),
  [USAGE_LABEL]:          binding(),
  'kubernetes/':          binding(),
  [GANETI_LABEL]:         binding(),
  'ganeti.info':          binding(),
  'ganeti.adopted':       binding(),
  'ganeti.replaced.':     binding(),
  'ganeti.':              binding(),
  'proxmox/':             binding(),
};

const ROWS = Object.entries(RESERVED_LABELS).map(([name, rules]) => ({ name, rules, isPrefix: /[./]$/.test(name) }));

export function labelPolicy(key: string): LabelPolicy {
  return ROWS.find(({ name, isPrefix }) => (isPrefix ? key.startsWith(name) : key === name))?.rules ?? ORDINARY;
}

/** Returns the namespace of a reserved key, such as `kubernetes/`. */
export function reservedPrefixOf(key: string): string | undefined {
  return ROWS.findLast(({ name, isPrefix }) => isPrefix && key.startsWith(name))?.name;
}

/** Returns the change that removes the labels which do not survive the event, or null if all survive. */
export function labelRemovals(
  { kind, labels }: { readonly kind: string; readonly labels: object },
  event: 'trash' | 'recovery' | 'keeping',
): Record<string, null> | null {
  const keys = Object.keys(labels).filter((key) => {
    const survival = labelPolicy(key)[event];
    return survival === 'drop' || (survival === 'drop-on-snapshot' && kind === 'snapshot');
  });
  return keys.length === 0 ? null : Object.fromEntries(keys.map((key) => [key, null]));
}
