/**
 * The index owner's side of pending uploads. An upload pays for its posted blocks as they arrive, less the version that
 * it will remove. The commit alone makes the exact decision, so a stale `freedBytes` lets no object exceed a quota.
 */
import type { TableEntry } from '../../../mapper/index.ts';
import { LISTED_AT_ONCE, type Request } from '../../calls.ts';
import { accountOf } from '../../codec.ts';
import { accountKey, next, type ObjectKey, placeOf } from '../../core/keys.ts';
import { isKept } from '../../core/versions.ts';
import type { ListedPending, PendingUploadCalls } from '../../pending/calls.ts';
import { chargeOf, pendingFor, pendingIn, pendingKey, pendingOf, tagOf } from '../../pending/records.ts';
import { enforceLimit } from '../account-counts.ts';
import type { ObjectService } from '../object-service.ts';
import { OldVersions } from '../old-versions.ts';
import type { ObjectState } from '../replace-object.ts';
import { refusal } from '../results.ts';
import { entryPages } from '../scans.ts';
import type { Step } from '../step.ts';
import { endPending, hasRoom, POSTED_MS, pendingKeys, setPending } from './pending-steps.ts';

export class PendingIndex {
  private readonly service: ObjectService;
  private admissions = 0;

  constructor(service: ObjectService) {
    this.service = service;
  }

  admit(request: Request<'admitPending'>): ReturnType<PendingUploadCalls['admitPending']> {
    const { target, uploader, writer, merkle, bytes, takenPostedBytes, newHashes } = request;
    const { clock, options } = this.service;
    const [key, uploaderKey] = [pendingKey(target, uploader), accountKey(uploader.account)];
    const id = `${options.epoch}.${this.admissions++}`;
    return this.service.onObject(target, null, [key, uploaderKey], (step, state) => {
      if (state.container === null) return refusal('no-container');
      const freedBytes = freedByCommit(step, state);
      if (!hasRoom(step, key, bytes - freedBytes, takenPostedBytes)) return refusal('over-quota');
      const hashes = accountOf(step.get(uploaderKey))?.postedHashes ?? 0;
      if (newHashes > 0 && hashes + newHashes > step.limits.postedHashes) return refusal('hash-limit');
      const before = pendingOf(step.get(key));
      const continues = before?.state === 'open' && before.merkle === merkle && before.bytes === bytes;
      const upload = continues ? before : { name: target.name, writer, id, merkle, bytes, receivedBytes: 0 };
      step.grow();
      setPending(step, key, { ...upload, freedBytes, state: 'open', expiresAtMs: clock.wallMs() + POSTED_MS });
      enforceLimit(step, target.account, 'openUploads');
      return { tag: tagOf(key, upload) };
    });
  }

  async abort({ target, uploader }: Request<'abortPending'>): Promise<null> {
    await this.abortAll(uploader === null ? pendingFor(target) : pendingKey(target, uploader));
    return null;
  }

  /** Aborts the open uploads with this key prefix. Returns false if there were none. `confirm` may throw. */
  async abortAll(prefix: Uint8Array, confirm?: () => Promise<void>): Promise<boolean> {
    const { steps, clock, options } = this.service;
    let hasAborted = false;
    for await (const entries of entryPages(options.table, prefix)) {
      const keys = entries.filter((entry) => pendingOf(entry)!.state === 'open').map(({ key }) => key);
      hasAborted ||= keys.length > 0;
      if (keys.length > 0) await confirm?.();
      await steps.run(null, keys.flatMap(pendingKeys), (step) => {
        for (const key of keys) endPending(step, clock, key, 'aborted');
      });
    }
    return hasAborted;
  }

  async list({ marker: after, ...container }: Request<'listPending'>): Promise<ListedPending[]> {
    const prefix = pendingIn(container);
    const from = next(Buffer.concat([prefix, Buffer.from(after)]));
    const rows: ListedPending[] = [];
    for await (const entries of entryPages(this.service.options.table, prefix, { from }))
      for (const entry of entries) {
        const upload = pendingOf(entry)!;
        const { name, writer, bytes, expiresAtMs, state } = upload;
        const marker = Buffer.from(entry.key.subarray(prefix.byteLength)).toString();
        if (state === 'open') rows.push({ marker, name, writer, bytes, chargedBytes: chargeOf(upload), expiresAtMs });
        if (rows.length === LISTED_AT_ONCE) return rows;
      }
    return rows;
  }

  /**
   * Removes an expired upload, and recomputes the charge of an open one. Otherwise a client could delete the object
   * that it was about to replace, and keep the posted blocks outside its quota.
   */
  review(scanned: TableEntry): Promise<void> {
    const { key } = scanned;
    const { clock } = this.service;
    const target: ObjectKey = { ...placeOf(key), name: pendingOf(scanned)!.name };
    return this.service.onObject(target, null, [key], (step, state) => {
      const upload = pendingOf(step.get(key));
      if (upload === null || upload.expiresAtMs <= clock.wallMs()) return setPending(step, key, null);
      if (upload.state !== 'open') return;
      if (state.container === null) return endPending(step, clock, key, 'aborted');
      const after = { ...upload, freedBytes: freedByCommit(step, state) };
      if (!hasRoom(step, key, chargeOf(after))) endPending(step, clock, key, 'over-quota');
      else if (after.freedBytes !== upload.freedBytes) setPending(step, key, after);
    });
  }
}

/** Returns the size of the version that a new object would remove. A retained version frees nothing. */
function freedByCommit(step: Step, { key, container, before }: ObjectState): number {
  if (container?.versioning === 'enabled') return 0;
  if (container?.versioning === undefined || (before !== null && !isKept(before, container))) return before?.size ?? 0;
  return new OldVersions(step, key).get('null')?.size ?? 0;
}
