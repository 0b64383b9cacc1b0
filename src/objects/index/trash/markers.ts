/** What a delete marker records for the trash, and the test whether a restore would expose the deleted object. */
import { supports } from '../../../base/index.ts';
import type { TableEntry } from '../../../mapper/index.ts';
import { type ObjectKey, shareKey } from '../../core/keys.ts';
import type { ContainerRecord, DeletionFields, ObjectRecord } from '../../core/records.ts';
import { admitsUsers } from '../../sharing/grants.ts';
import { pathsAbove } from '../../sharing/paths.ts';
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
  const sharedPath = covered === null ? container?.hasShares && decidingPath(step, key) : covered.sharedPath;
  return { ...(isMoved && { isMoved }), ...(sharedPath && { sharedPath }) };
}

/** The deletion itself may have ended the object's own share in this step. */
function decidingPath(step: Step, key: ObjectKey): string | undefined {
  const keys = shareKeysOf(key);
  step.need(keys);
  return keys.map((each) => sharedPathOf(step.original(each))).find((path) => path?.grants.length)?.name;
}

/**
 * Returns the path of the share that applied at the deletion, if it is gone and a share or a link above it would open
 * the object now. `entries` are those of `shareKeysOf`.
 */
export function lostShare(sharedPath: string | undefined, entries: readonly (TableEntry | null)[]): string | null {
  if (sharedPath === undefined) return null;
  for (const { name, grants, link } of entries.flatMap((entry) => sharedPathOf(entry) ?? [])) {
    const isAbove = name.length < sharedPath.replace(/\/$/, '').length;
    if (isAbove && (link || grants.some(admitsUsers))) return sharedPath;
    if (grants.length > 0) break;
  }
  return null;
}
