/**
 * Lists the manifests that reach more than their writers may read. Version 0.4.0 stored them without a check,
 * and a writer can also lose a right later. They are no damage, and a repair leaves them.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { type ByteString, PageCache, toByteString, toText } from '../../mapper/index.ts';
import type { UserRecord } from '../auth/authentication.ts';
import { allows, authorize } from '../auth/authorize.ts';
import type { Identity } from '../core/identity.ts';
import type { ObjectKey } from '../core/keys.ts';
import {
  isManifest,
  MANIFEST_HEADER,
  MANIFEST_LIMITS,
  parseDynamicManifest,
  parseSegmentPath,
} from '../core/manifests.ts';
import type { ObjectRecord } from '../core/records.ts';
import { idOf } from '../core/versions.ts';
import { hasUserRights, userOfWriter } from '../core/writers.ts';
import { ContentReader } from '../data/content-reader.ts';
import { readEntries } from '../operations/large/segments.ts';
import { type AccessRequest, decide } from '../policy/decision.ts';
import type { Policy } from '../policy/policy.ts';
import { mayReadPrefix } from '../policy/prefixes.ts';
import { parseStoredPolicy } from '../policy/stored.ts';
import { nearestShare, type SharedPath } from '../sharing/paths.ts';
import type { SurvivingRecords } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

/** By `ACCOUNT:USER`. An account admin has added a `tenant-member`. */
export type UserRoles = Readonly<Record<string, UserRecord['role'] | 'tenant-member'>>;

export interface ManifestCheck {
  readonly roles: UserRoles;
  readonly blockStore: BlockStore;
}

export function manifestsStep({ records, findings }: StepContext, { roles, blockStore }: ManifestCheck): RebuildStep {
  const pending: { names: readonly ByteString[]; record: ObjectRecord; isOld: boolean }[] = [];
  const reader = new ContentReader({ blockStore, pageCache: new PageCache(), index: { pieces: refusePieceList } });
  /** Neighboring manifests usually have their segments in one container. */
  let last: { path: string; rules: Awaited<ReturnType<typeof readRules>> } | null = null;

  /** Returns null if the container's policy is lost. */
  async function requestFor(identity: Identity | null, resource: ObjectKey, object: ObjectRecord | null) {
    const path = `${resource.account}/${resource.container}`;
    if (last?.path !== path) last = { path, rules: await readRules(records, resource.account, resource.container) };
    if (last.rules === null) return null;
    const { shares, ...found } = last.rules;
    const share = nearestShare(resource.name, (name) => shares.find((each) => each.name === name));
    return {
      principal: { identity, temporaryUrl: null, referer: undefined },
      resource,
      found: { ...found, object, sharing: { share, link: '', namesReader: false } },
      shares,
    };
  }

  async function findInDynamic(identity: Identity | null, account: string, header: string) {
    const segments = parseDynamicManifest(header);
    if (segments === null) return null;
    const { container, prefix } = segments;
    const request = await requestFor(identity, { account, container, name: prefix }, null);
    const below = request?.shares.filter(({ name }) => name.startsWith(prefix)) ?? [];
    return request !== null && mayReadPrefix(request, prefix, below) ? null : header;
  }

  /** Every version has authorized a manifest's own entries, and their ETags fix the content. Nested ones remain. */
  async function findInStatic(identity: Identity | null, account: string, top: ObjectRecord) {
    const [manifests, seen] = [[top], new Set<string>()];
    let visited = 0;
    for (let manifest = manifests.pop(); manifest !== undefined; manifest = manifests.pop()) {
      for (const entry of await readIntactEntries(reader, manifest)) {
        if ('data' in entry || (manifest === top && !entry.sub_slo)) continue;
        const key = { account, ...parseSegmentPath(entry.name)! };
        const object = (await records.get('o', keyNames(account, key.container, key.name)))?.value ?? null;
        const isAllowed = manifest === top || mayRead(await requestFor(identity, key, object));
        if (!isAllowed || ++visited > MANIFEST_LIMITS.totalSegments)
          return encodeURI(entry.name.slice(1).toWellFormed());
        if (object?.slo?.etag !== entry.hash || seen.has(entry.name)) continue;
        seen.add(entry.name);
        manifests.push(object);
      }
    }
    return null;
  }

  /** Returns the segments that the writer may not read, or null. */
  async function findForbidden(account: string, record: ObjectRecord): Promise<string | null> {
    const { writer, headers, slo } = record;
    const identity =
      writer === undefined ? null : identityOf(writer, roles[userOfWriter(writer)], hasUserRights(record));
    // An owner can replace every access rule of the account.
    if (identity?.isOperator || (identity?.account === account && !identity.isMember)) return null;
    return slo ? findInStatic(identity, account, record) : findInDynamic(identity, account, headers[MANIFEST_HEADER]!);
  }

  async function catchUp(): Promise<void> {
    for (const { names, record, isOld } of pending.splice(0)) {
      const segments = await findForbidden(toText(names[0]!), record);
      if (segments === null) continue;
      findings.suspectManifest({
        path: toText(names.slice(0, 3).join('/')),
        version: isOld ? String(idOf(record)) : null,
        segments,
        writer: record.writer ?? null,
        writerRemoved: record.writer !== undefined && roles[userOfWriter(record.writer)] === undefined,
      });
    }
  }

  return {
    visit({ kind, names, value }) {
      if ((kind === 'o' || kind === 'v') && 'headers' in value && isManifest(value))
        pending.push({ names, record: value, isOld: kind === 'v' });
    },
    catchUp,
    finish: catchUp,
  };
}

const keyNames = (...names: string[]) => names.map((each) => toByteString(Buffer.from(each)));

/** The largest manifest has fewer than `INLINE_PIECES` pieces. */
const refusePieceList = () => Promise.reject(new ArchipelagoError('corrupt', 'a static manifest has a piece list'));

/** A damaged manifest discloses nothing, and must not stop the check of the index. The scrub reports it. */
async function readIntactEntries(reader: ContentReader, record: ObjectRecord) {
  try {
    return await readEntries({
      bytes: record.size,
      etag: record.etag,
      read: (...range) => reader.read(record, ...range),
    });
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return [];
    throw error;
  }
}

function mayRead(request: AccessRequest | null): boolean {
  if (request === null) return false;
  const { principal, resource, found } = request;
  const sharing = found.sharing && { ...found.sharing, ownerHeaders: found.account?.headers ?? {} };
  const guarded = { ...resource, headers: found.container?.headers ?? {}, isVirtual: false, sharing };
  return allows(decide(request, authorize(principal, 'read', guarded), 'read', 's3:GetObject'));
}

/** The role of a removed user is unknown, so it counts as the lowest. */
function identityOf(writer: string, role: UserRoles[string] | undefined, hasRole: boolean): Identity {
  const [account = '', user = ''] = writer.split(':');
  const isOperator = hasRole && role === 'operator';
  const isMember = !isOperator && !(hasRole && role === 'owner');
  const roles = { isOperator, isMember, ...(isMember && { needsOwnShare: true as const }) };
  return { account, user, keyId: '', ...roles, ...(role === 'tenant-member' && { addedByTenant: true }) };
}

/** Returns null if the container's policy is lost. */
async function readRules(records: SurvivingRecords, account: string, name: string) {
  const names = keyNames(account, name);
  const container = (await records.get('c', names))?.value ?? null;
  let policy: Policy = { statements: [] };
  try {
    if (container?.configurations?.policy !== undefined)
      policy = parseStoredPolicy((await records.get('k', ['policy', ...names]))?.value.text ?? '');
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return null;
    throw error;
  }
  const shares: SharedPath[] = [];
  for await (const { value } of records.all('p', `${names.join('\0')}\0`)) if ('grants' in value) shares.push(value);
  return { account: (await records.get('a', names.slice(0, 1)))?.value ?? null, container, policy, shares };
}
