/** What a delete marker records for the trash, and the test whether a restore would expose the deleted object. */
import { supports } from '../../../base/index.ts';
import type { TableEntry } from '../../../mapper/index.ts';
import { type ObjectKey, shareKey } from '../../core/keys.ts';
import type { ContainerRecord, DeletionFields, ObjectRecord } from '../../core/records.ts';
import { gainsReaders, hiddenReaders, type MoveEnd } from '../../sharing/exposure.ts';
import { admitsUsers } from '../../sharing/grants.ts';
import { nearestShare, pathsAbove } from '../../sharing/paths.ts';
import { sharedPathOf } from '../../sharing/records.ts';
import type { Step } from '../step.ts';

/** Nearest first. */
export const shareKeysOf = (key: ObjectKey): Uint8Array[] =>
  pathsAbove(key.name).map((name) => shareKey({ ...key, name }));

/** `covered` is the marker of a name that is deleted already. The newest marker thus describes the real deletion. */
export function deletionFields(
  step: Step,
  { key, container }: { readonly key: ObjectKey; readonly container: ContainerRecord | null },
  covered: ObjectRecord | null,
  isMove: boolean,
): DeletionFields {
  if (!supports(step.level, 'objectTrash')) return {};
  const isMoved = covered === null ? isMove : covered.isMoved;
  const { sharedPath, readers } = covered ?? (container?.hasShares ? accessBefore(step, key) : {});
  return { ...(isMoved && { isMoved }), ...(sharedPath && { sharedPath }), ...(readers && { readers }) };
}

/** The deletion itself may have ended the object's own share in this step. */
function accessBefore(step: Step, key: ObjectKey): DeletionFields {
  const keys = shareKeysOf(key);
  step.need(keys);
  const entries = keys.map((each) => step.original(each));
  const end = withShares(key, entries);
  const [share, readers] = [nearestShare(key.name, end.find), hiddenReaders(end)];
  return { ...(share && { sharedPath: share.name }), ...(readers && { readers }) };
}

function withShares(key: ObjectKey, entries: readonly (TableEntry | null)[]): MoveEnd {
  const paths = entries.flatMap((entry) => sharedPathOf(entry) ?? []);
  return { ...key, find: (name) => paths.find((path) => path.name === name) };
}

/**
 * Returns the path of the share that applied at the deletion, if the object that it hid would gain a reader, or if it
 * is gone and a share or a link above it would open the object now. `entries` are those of `shareKeysOf`.
 */
export function lostShare(
  key: ObjectKey,
  { sharedPath, readers }: DeletionFields,
  entries: readonly (TableEntry | null)[],
): string | null {
  if (sharedPath === undefined) return null;
  if (readers !== undefined && gainsReaders(readers, withShares(key, entries))) return sharedPath;
  for (const { name, grants, link } of entries.flatMap((entry) => sharedPathOf(entry) ?? [])) {
    const isAbove = name.length < sharedPath.replace(/\/$/, '').length;
    if (isAbove && (link || grants.some(admitsUsers))) return sharedPath;
    if (grants.length > 0) break;
  }
  return null;
}
