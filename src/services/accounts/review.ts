/** Lists what the holder of a leaked key may have set, but what a reset cannot tell from the tenant's own settings. */
import {
  abbreviate,
  describeReaders,
  type ListedReader,
  type OpenPath,
  plural,
  type ResetReport,
  type ReviewItem,
} from '../../base/index.ts';
import * as objects from '../../objects/control-process.ts';
import type { User } from '../../registry/index.ts';
import { forEachBucket } from './url-keys.ts';

/** For each kind, so that a flood of one kind hides no other. */
const MAX_ITEMS = 1000;
const MAX_DETAIL_LENGTH = 500;

const USERS = {
  owner: ['admin', 'has no key; the operator issues one with `account key`'],
  member: ['member', 'has no key; issue one with `member rekey`'],
  operator: ['superuser', 'keeps all keys; the operator replaces them with `account key`'],
} as const;
/** The reset has ended the other causes. */
const KINDS: Partial<Record<ListedReader['cause'], ReviewItem['kind']>> = {
  share: 'share',
  'swift-acl': 'acl',
  'bucket-acl': 'acl',
  'object-acl': 'object-acl',
  policy: 'policy',
};
const CONFIGURATIONS = [
  ['policy', 'policy', describeDenials],
  ['lifecycle', 'lifecycle', describeLifecycle],
  ['lifecycleTrash', 'trash', describeTrash],
] as const;
const UNITS = { day: 86_400_000, hour: 3_600_000, minute: 60_000, second: 1000 };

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

  async addStored(survey: objects.ReaderSurvey): Promise<void> {
    const { files, account } = this;
    await forEachBucket(files, account, (container, record) => this.addConfigurations(container, record));
    for (let page = await survey.page('all', null); ; page = await survey.page('all', page.next)) {
      for (const { name, members } of page.groups ?? []) this.add('group', name, members.join(', ') || 'has no users');
      for (const path of page.paths) this.addReaders(path);
      for (const gap of page.unlisted) this.gaps.add(gap);
      if (page.next === null) return;
    }
  }

  /** A share without readers only hides its path, so it is not listed. A denied reader returns without the Deny. */
  private addReaders({ bucket, name, readers, denied, isOldVersion }: OpenPath): void {
    const path = `object:/${[this.account, bucket, name].filter(Boolean).join('/')}`;
    for (const kind of new Set(Object.values(KINDS))) {
      const describe = (list: OpenPath['readers']) =>
        describeReaders(list.filter(({ cause }) => KINDS[cause] === kind));
      const clauses = [...describe(readers), ...describe(denied).map((text) => `without the Deny, ${text}`)];
      if (clauses.length > 0)
        this.add(kind, path, (isOldVersion ? 'once an old version is restored, ' : '') + clauses.join('; '));
    }
  }

  private async addConfigurations(container: string, { configurations }: objects.ContainerRecord): Promise<void> {
    const { files, account } = this;
    const path = `object:/${account}/${container}`;
    for (const [kind, label, describe] of CONFIGURATIONS.filter(([kind]) => configurations?.[kind] !== undefined)) {
      // An unreadable configuration needs a review too, and must not hide the others.
      const details = await files('configuration', { account, container, kind })
        .then((stored) => (stored === null ? [] : describe(stored.text)))
        .catch(() => ['cannot be read']);
      for (const detail of details) this.add(label, path, detail);
    }
  }

  private add(kind: ReviewItem['kind'], name: string, detail: string): void {
    const items = this.items.get(kind) ?? [];
    this.items.set(kind, items);
    if (items.length < MAX_ITEMS) items.push({ kind, name, detail: abbreviate(detail, MAX_DETAIL_LENGTH) });
    else this.gaps.add(overflowOf(kind));
  }
}

const overflowOf = (kind: ReviewItem['kind']) => `items of kind ${kind} beyond the first ${MAX_ITEMS}`;

/** A Deny adds no reader, but can lock the account's users out. */
function describeDenials(text: string): string[] {
  return objects
    .parseStoredPolicy(text)
    .statements.filter(({ effect }) => effect === 'Deny')
    .map(({ patterns }) => `a Deny restricts ${patterns.join(', ')}; removing it can open objects`);
}

function describeTrash(text: string): string[] {
  const retentionMs = objects.decodeRetention(text) ?? 0;
  const [unit, unitMs] = Object.entries(UNITS).find(([, each]) => retentionMs % each === 0) ?? ['second', 1000];
  return [`keeps deleted objects for ${plural(retentionMs / unitMs, unit)}`];
}

function describeLifecycle(text: string): string[] {
  return objects.decodeLifecycle(text).map(({ id, isEnabled, filter, expiration, noncurrent }) => {
    const deletesObjects = (expiration?.days ?? expiration?.dateMs) !== undefined;
    const target = deletesObjects ? 'objects' : noncurrent ? 'old versions' : 'only markers or unfinished uploads';
    return `rule '${id}' ${isEnabled ? `deletes ${target} with prefix '${filter.prefix ?? ''}'` : 'is disabled'}`;
  });
}
