/** The index owner's side of multipart uploads. A completion is an ordinary commit; see `checkCompletion`. */
import { ArchipelagoError, assert } from '../../../base/index.ts';
import type { TableEntry } from '../../../mapper/index.ts';
import type { Attempt, Refused, Request } from '../../calls.ts';
import { containerOf } from '../../codec.ts';
import { containerKey, listKey, type ObjectKey } from '../../core/keys.ts';
import type { MultipartCalls } from '../../multipart/calls.ts';
import {
  MULTIPART_LIMITS,
  parseUploadKey,
  partKey,
  uploadEntry,
  uploadKey,
  uploadOf,
  uploadsOf,
} from '../../multipart/records.ts';
import { objectEntry, objectOf } from '../../object-codec.ts';
import { pendingIn } from '../../pending/records.ts';
import { enforceLimit } from '../account-counts.ts';
import { newPieceKeys } from '../hash-index.ts';
import type { ObjectService } from '../object-service.ts';
import { enforceAccountQuota, enforceContainerQuota } from '../quotas.ts';
import { readAccount } from '../replace-object.ts';
import { refusal } from '../results.ts';
import { entryPages } from '../scans.ts';
import { sourceKeysOf } from '../sharing/arrivals.ts';
import { traceFile } from '../sharing/file-traces.ts';
import type { Step } from '../step.ts';
import { recordSource } from './hidden-parts.ts';
import { checkCompletion, countUploads, endUpload, readCompleted, UploadsRemain, uploadKeys } from './upload-steps.ts';

const NO_METADATA = { snapshot: null, contentType: '', headers: {}, deleteAt: null };
/** How often the removal of a container may find uploads in its count, but none to abort. */
const MAX_EMPTY_SCANS = 3;

export class MultipartIndex {
  readonly checkCompletion = checkCompletion;
  private readonly service: ObjectService;

  constructor(service: ObjectService) {
    this.service = service;
  }

  create({ settings, ...key }: Request<'createUpload'>, attempt: Attempt | null): Promise<Refused | null> {
    const { steps, clock } = this.service;
    return steps.run(attempt, uploadKeys(key), (step) => {
      const container = containerOf(step.get(containerKey(key.account, key.container)));
      if (container === null) return refusal('no-container');
      if (step.get(uploadKey(key)) !== null) return null;
      // Unlike the account's count, this one includes the uploads without `metadataBytes`.
      if ((container.uploads ?? 0) >= step.limits.openUploads) return refusal('upload-limit');
      const now = clock.wallMs();
      const empty = { settings, createdAtMs: now, touchedAtMs: now, bytes: 0, revision: 0 };
      const record = { ...empty, metadataBytes: sizeOf(uploadEntry(uploadKey(key), empty)) };
      step.grow();
      step.put(uploadEntry(uploadKey(key), record));
      countUploads(step, clock, key, null, record);
      this.enforceQuotas(step, key);
      enforceLimit(step, key.account, 'openUploads');
      return null;
    });
  }

  /** A step, because a completion moves the upload between two keys. */
  find(key: Request<'findUpload'>): ReturnType<MultipartCalls['findUpload']> {
    return this.service.steps.run(null, uploadKeys(key), (step) => {
      const completed = readCompleted(step, key);
      return completed === null ? uploadOf(step.get(uploadKey(key))) : { completed };
    });
  }

  async commitPart(request: Request<'commitPart'>, attempt: Attempt | null): ReturnType<MultipartCalls['commitPart']> {
    const { steps, commits, lists, clock } = this.service;
    const { account, container, number, pieces, list, upload, etag, checksum, origin } = request;
    assert(number >= 1 && number <= MULTIPART_LIMITS.parts, 'a part number is within its limit');
    const key = partKey(request, number);
    const contentKeys = list === undefined ? newPieceKeys(account, pieces) : [listKey(list)];
    const keys = [...uploadKeys(request), key, ...contentKeys, ...(origin ? sourceKeysOf(origin) : [])];
    const { table } = this.service.options;
    const trace = origin?.version === undefined ? null : await traceFile(table, origin, origin.version);
    return steps.run(attempt, keys, (step) => {
      const record = uploadOf(step.get(uploadKey(request)));
      if (record === null) return refusal('no-upload');
      if (!step.isOpen(request.generation)) return refusal('closed');
      const content = commits.acceptContent(step, request);
      if ('refused' in content) return content;
      const settings = origin ? recordSource(step, clock, request, record.settings, origin, trace) : record.settings;
      if ('refused' in settings) return settings;
      const before = objectOf(step.get(key));
      const modifiedAtMs = clock.wallMs();
      step.grow(request.isCopy ? 0 : content.size);
      const fields = { ...NO_METADATA, upload, etag, modifiedAtMs, ...(checksum && { checksum }) };
      const entry = objectEntry(key, { ...content, ...fields });
      const addedBytes = sizeOf(entry) - sizeOf(step.get(key));
      step.put(entry);
      lists.hold(step, account, content);
      // No client can read or clone a part, so it needs no tombstone.
      if (before !== null) lists.release(step, account, before);
      const bytes = content.size - (before?.size ?? 0);
      const revision = record.revision + (before === null ? 0 : 1);
      const metadata = record.metadataBytes !== undefined && { metadataBytes: record.metadataBytes + addedBytes };
      const totals = { ...metadata, bytes: record.bytes + bytes, revision, touchedAtMs: modifiedAtMs };
      const after = { ...record, ...totals, settings };
      step.put(uploadEntry(uploadKey(request), after));
      countUploads(step, clock, request, record, after);
      this.enforceQuotas(step, { account, container });
      return { modifiedAtMs };
    });
  }

  private enforceQuotas(step: Step, { account, container }: Omit<ObjectKey, 'name'>): void {
    enforceAccountQuota(step, account, readAccount(step, account, this.service.clock));
    const record = containerOf(step.get(containerKey(account, container)));
    if (record !== null) enforceContainerQuota(step, account, container, record);
  }

  abort(key: Request<'abortUpload'>, attempt: Attempt | null): Promise<Refused | null> {
    const { steps, clock } = this.service;
    return steps.run(attempt, uploadKeys(key), (step) =>
      endUpload(step, clock, key, null) ? null : refusal('no-upload'),
    );
  }

  /** Calls `remove`, and aborts the container's uploads for as long as they are all that prevents its removal. */
  async removeContainer(
    { account, container }: Omit<ObjectKey, 'name'>,
    remove: () => Promise<Refused | null>,
  ): Promise<Refused | null> {
    for (let emptyScans = 0; emptyScans < MAX_EMPTY_SCANS; ) {
      try {
        return await remove();
      } catch (error) {
        if (!(error instanceof UploadsRemain)) throw error;
      }
      const { value: entries } = await entryPages(this.service.options.table, uploadsOf(account, container)).next();
      const hadPending = await this.service.pending.abortAll(pendingIn({ account, container }));
      if (entries === undefined) emptyScans += Number(!hadPending);
      else await Promise.all(entries.map(({ key }: { key: Uint8Array }) => this.abort(parseUploadKey(key), null)));
    }
    throw new ArchipelagoError('corrupt', `container ${account}/${container} counts uploads that it does not have`, {
      hint: 'run `archipelago objects check`',
    });
  }
}

const sizeOf = (entry: TableEntry | null): number => (entry ? entry.key.byteLength + entry.value.byteLength : 0);
