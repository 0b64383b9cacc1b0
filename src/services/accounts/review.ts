/** Lists what the holder of a leaked key may have set, but what a reset cannot tell from the tenant's own settings. */
import { abbreviate, type ResetReport, type ReviewItem } from '../../base/index.ts';
import * as objects from '../../objects/control-process.ts';
import type { User } from '../../registry/index.ts';
import { EVERYTHING, forEachBucket } from './url-keys.ts';

/** For each kind, so that a flood of one kind hides no other. */
const MAX_ITEMS = 1000;
const MAX_DETAIL_LENGTH = 500;
/** No index has the ACLs of objects, so they take a scan. The new key waits for it. */
const MAX_SCANNED_PAGES = 500;

const USERS = {
  owner: ['admin', 'has no key; the operator issues one with `account key`'],
  member: ['member', 'has no key; issue one with `member rekey`'],
  operator: ['superuser', 'keeps all keys; the operator replaces them with `account key`'],
} as const;
const ACL_HEADERS = ['x-container-read', 'x-container-write', objects.CANNED_ACL_HEADER];
const CONFIGURATIONS = [
  ['policy', 'policy', describePolicy],
  ['lifecycle', 'lifecycle', describeLifecycle],
  ['lifecycleTrash', 'trash', (text: string) => [`retention of ${(objects.decodeRetention(text) ?? 0) / 1000} s`]],
] as const;

export class AccessReview {
  private readonly files: objects.IndexCaller;
  private readonly account: string;
  private readonly items = new Map<ReviewItem['kind'], ReviewItem[]>();
  private readonly gaps = new Set<string>();

  constructor(files: objects.IndexCaller, account: string) {
    this.files = files;
    this.account = account;
  }

  result(): Pick<ResetReport, 'review' | 'unlisted'> {
    const order = (a: ReviewItem, b: ReviewItem) => a.kind.localeCompare(b.kind) || a.name.localeCompare(b.name);
    return { review: [...this.items.values()].flat().sort(order), unlisted: [...this.gaps] };
  }

  addUsers(users: readonly User[]): void {
    for (const { name, role, sso } of users) {
      const [kind, detail] = USERS[role];
      this.add(kind, `${this.account}:${name}`, sso ? `keeps single sign-on, and ${detail}` : detail);
    }
  }

  async addStored(): Promise<void> {
    const { files, account } = this;
    const found = await files('look', { account, container: null, name: null });
    for (const [header, members] of objects.groupsOf(found.account?.headers ?? {}))
      this.add('group', header.slice(objects.GROUP_HEADER.length), members);
    await forEachBucket(files, account, (container, record) => this.addBucket(container, record));
    for (const isOld of [false, true]) await this.addPublicObjects(isOld);
  }

  private async addBucket(container: string, { headers, configurations, hasShares }: objects.ContainerRecord) {
    const { files, account } = this;
    const path = `object:/${account}/${container}`;
    for (const name of ACL_HEADERS)
      if (headers[name]) this.add('acl', path, `${name.replace('x-container-', '')}=${headers[name]}`);
    for (const [kind, label, describe] of CONFIGURATIONS.filter(([kind]) => configurations?.[kind] !== undefined)) {
      // An unreadable configuration needs a review too, and must not hide the others.
      const details = await files('configuration', { account, container, kind })
        .then((stored) => (stored === null ? [] : describe(stored.text)))
        .catch(() => ['cannot be read']);
      for (const detail of details) this.add(label, path, detail);
    }
    for (let marker = hasShares ? '' : undefined; marker !== undefined && !this.gaps.has(overflowOf('share')); ) {
      const query = { ...EVERYTHING, marker, limit: objects.LISTED_AT_ONCE };
      const rows = await files('sharedPaths', { account, container, query, reader: null, linksOnly: false });
      marker = undefined;
      for (const { name, grants } of rows.filter((row) => 'name' in row)) {
        if (grants.length > 0) this.add('share', `${path}/${name}`, objects.formatGrants(grants));
        marker = name;
      }
    }
  }

  private async addPublicObjects(isOld: boolean): Promise<void> {
    const request = { account: this.account, isOld, from: null as string | null };
    for (let pages = 0; pages < MAX_SCANNED_PAGES; pages++) {
      const { paths, next } = await this.files('publicObjects', request);
      for (const path of paths)
        this.add('object-acl', `object:${path}`, isOld ? 'public-read, on an old version' : 'public-read');
      if (next === null) return;
      request.from = next;
    }
    this.gaps.add(`the ACLs of some ${isOld ? 'old versions' : 'objects'}, because the account has too many`);
  }

  private add(kind: ReviewItem['kind'], name: string, detail: string): void {
    const items = this.items.get(kind) ?? [];
    this.items.set(kind, items);
    if (items.length < MAX_ITEMS) items.push({ kind, name, detail: abbreviate(detail, MAX_DETAIL_LENGTH) });
    else this.gaps.add(overflowOf(kind));
  }
}

const overflowOf = (kind: ReviewItem['kind']) => `items of kind ${kind} beyond the first ${MAX_ITEMS}`;

function describePolicy(text: string): string[] {
  const { statements } = objects.parseStoredPolicy(text);
  return statements.map(
    ({ effect, principals, patterns }) => `${effect} for ${[...principals].join(',')} on ${patterns.join(',')}`,
  );
}

function describeLifecycle(text: string): string[] {
  return objects.decodeLifecycle(text).map(({ id, isEnabled, filter, expiration, noncurrent }) => {
    const deletesObjects = (expiration?.days ?? expiration?.dateMs) !== undefined;
    const target = deletesObjects ? 'objects' : noncurrent ? 'old versions' : 'only markers or unfinished uploads';
    return `rule '${id}' ${isEnabled ? `deletes ${target} with prefix '${filter.prefix ?? ''}'` : 'is disabled'}`;
  });
}
