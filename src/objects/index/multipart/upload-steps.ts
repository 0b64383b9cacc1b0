/** The changes of a multipart upload within a step, together with the counts of its account and container. */
import type { Clock } from '../../../base/index.ts';
import type { Refused } from '../../calls.ts';
import { accountEntry, containerEntry, containerOf } from '../../codec.ts';
import { accountKey, containerKey } from '../../core/keys.ts';
import type { ObjectRecord } from '../../core/records.ts';
import type { UploadCompletion } from '../../multipart/calls.ts';
import {
  type CompletedUpload,
  endedEntry,
  endedKey,
  endedOf,
  type UploadKey,
  type UploadRecord,
  uploadCharge,
  uploadKey,
  uploadOf,
} from '../../multipart/records.ts';
import { addToCount } from '../account-counts.ts';
import { readAccount } from '../replace-object.ts';
import { committed, refusal } from '../results.ts';
import type { Step } from '../step.ts';

/** Ends the step that would remove a container with unfinished uploads. Unlike a refusal, it leaves no receipt. */
export class UploadsRemain extends Error {}

/** Returns the keys that the functions of this file read. */
export function uploadKeys(key: UploadKey): Uint8Array[] {
  return [accountKey(key.account), containerKey(key.account, key.container), uploadKey(key), endedKey(key)];
}

/** Returns the result of an upload that has been completed in the present container of that name. */
export function readCompleted(step: Step, key: UploadKey): CompletedUpload | null {
  const ended = endedOf(step.get(endedKey(key)));
  const container = containerOf(step.get(containerKey(key.account, key.container)));
  return ended !== null && container !== null && container.createdAtMs === ended.containerCreatedAtMs
    ? ended.result
    : null;
}

/**
 * Returns null if a commit may complete the upload: its parts are still those from which the gateway has built the
 * content. Returns the earlier result if another request has completed it with the same parts.
 */
export function checkCompletion(step: Step, key: UploadKey & UploadCompletion): Refused | CompletedUpload | null {
  const { revision, etag } = key;
  const upload = uploadOf(step.get(uploadKey(key)));
  if (upload !== null) return upload.revision === revision ? null : refusal('stale-source');
  const completed = readCompleted(step, key);
  return completed?.etag === etag ? completed : refusal('no-upload');
}

/**
 * `object` is the result of a completion, or null for an abort. The parts stop counting at once, and maintenance
 * removes them. Returns false if there is no such upload.
 */
export function endUpload(step: Step, clock: Clock, key: UploadKey, object: ObjectRecord | null): boolean {
  const upload = uploadOf(step.get(uploadKey(key)));
  if (upload === null) return false;
  const containerCreatedAtMs = containerOf(step.get(containerKey(key.account, key.container)))?.createdAtMs ?? 0;
  const result = object && { ...committed(object), ...(object.checksum && { checksum: object.checksum }) };
  step.remove(uploadKey(key));
  step.put(endedEntry(endedKey(key), { endedAtMs: clock.wallMs(), containerCreatedAtMs, result }));
  countUploads(step, clock, key, upload, null);
  return true;
}

/** A damaged count must not keep an upload from ending. A repair corrects it. */
export function countUploads(
  step: Step,
  clock: Clock,
  key: UploadKey,
  before: UploadRecord | null,
  after: UploadRecord | null,
) {
  const change = {
    uploads: Number(after !== null) - Number(before !== null),
    bytes: uploadCharge(after) - uploadCharge(before),
  };
  const add = (count: number | undefined, more: number) => Math.max(0, (count ?? 0) + more);
  const account = readAccount(step, key.account, clock);
  step.put(accountEntry(accountKey(key.account), { ...account, partBytes: add(account.partBytes, change.bytes) }));
  if ((before ?? after)?.metadataBytes) addToCount(step, key.account, 'openUploads', change.uploads);
  const container = containerOf(step.get(containerKey(key.account, key.container)));
  if (container === null) return;
  const counts = { uploads: add(container.uploads, change.uploads), partBytes: add(container.partBytes, change.bytes) };
  step.put(containerEntry(containerKey(key.account, key.container), { ...container, ...counts }));
}
