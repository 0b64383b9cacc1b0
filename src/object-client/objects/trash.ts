/** `objects trash`, `ls --deleted`, `restore`, `empty-trash` and `usage`. Each request handles one page. */
import { type ArchipelagoError, type ErrorCode, plural } from '../../base/portable.ts';
import { Container } from '../container.ts';
import { Failures, ignoreCodes } from '../failures.ts';
import type { ObjectLocation, ObjectPath } from '../location.ts';
import type { Response, Session } from '../protocol.ts';
import { expectStatus, GatewayError, headerOf, jsonOf, QuotaError, unexpectedResponse } from '../responses.ts';
import { type Clause, cliOnly, type Phrase, phrase } from '../wording.ts';

export type Query = Readonly<Record<string, string>>;

export interface Usage {
  readonly usedBytes: number;
  readonly usedObjects: number;
  /** Deleted objects and old versions. They are part of `usedBytes` and `usedObjects`. */
  readonly trashBytes: number;
  readonly trashVersions: number;
  /** The part of `usedBytes` that unfinished uploads take. */
  readonly uploadBytes: number;
  readonly quotaBytes: number | null;
  readonly quotaObjects: number | null;
}

export interface AccountUsage extends Usage {
  readonly buckets: (Usage & { readonly name: string })[];
}

export interface TrashStatus extends Usage {
  readonly retentionSeconds: number | null;
  readonly versioning: 'on' | 'suspended' | 'off';
  /** The ids of the lifecycle rules that also delete old versions. */
  readonly lifecycleRules: readonly string[];
  readonly paused: boolean;
  /** A request with this value leaves out all later changes. */
  readonly horizon: string;
}

/** A folder of a shallow listing has only a name and a path. */
export interface DeletedView {
  readonly name: string;
  readonly path: string;
  readonly bytes?: number | null;
  readonly deletedAt?: string;
  readonly expiresAt?: string | null;
  /** See `deletions.ts`. */
  readonly deletionId?: string;
  readonly deletedFolder?: string | null;
}

export interface Skipped {
  readonly name: string;
  readonly reason: string;
  readonly path?: string;
}

/** Each operation has only its own fields. */
interface Page {
  readonly objects: readonly Omit<DeletedView, 'path'>[];
  readonly folders: readonly string[];
  readonly restored: number;
  /** The shares and links that work again, and the objects that have gained a reader. */
  readonly returned: number;
  readonly widened: number;
  readonly deleted: number;
  readonly freedBytes: number;
  readonly largeObjects: number;
  readonly skipped: readonly Skipped[];
  readonly next: string | null;
  readonly horizon: string;
}

interface RestoreOptions {
  readonly isRecursive?: boolean;
  readonly at?: string | undefined;
  readonly mayExpose?: boolean;
  /** False leaves the shares and links ended that the deletion has ended. */
  readonly keepsAccess?: boolean;
  /** Restores only what this deletion has removed. */
  readonly deletion?: string | undefined;
  /** Another name for the one object. It needs `deletion`. */
  readonly to?: string | undefined;
  onProgress?(restored: number): void;
}

export class Trash {
  private readonly session: Session;
  private readonly location: ObjectLocation;
  readonly container: Container;

  constructor(session: Session, location: ObjectLocation) {
    this.session = session;
    this.location = location;
    this.container = new Container(session, location.account, location.container);
  }

  async status(): Promise<TrashStatus> {
    return this.resultOf(await this.send('GET', { trash: '' }));
  }

  /** Returns the path of the bucket with the data of Swift's large objects, if it keeps them for less time. */
  async findUnprotectedSegments(retentionSeconds: number): Promise<string | null> {
    const segments = new Trash(this.session, { ...this.location, container: `${this.location.container}_segments` });
    // That bucket may be missing, or out of this key's reach.
    const status = await segments.status().catch(ignoreCodes('not-found', 'forbidden'));
    if (status === null) return null;
    const kept = status.retentionSeconds ?? (status.versioning === 'on' ? Number.POSITIVE_INFINITY : 0);
    return kept < retentionSeconds ? segments.container.describe() : null;
  }

  /** Null turns the trash off. Returns false, and changes nothing, if the retention needs confirmation. */
  async setRetention(seconds: number | null, isConfirmed: boolean): Promise<boolean> {
    const query = { trash: 'set', retention: String(seconds ?? 'off'), confirm: String(isConfirmed) };
    const response = await this.send('POST', query);
    if (headerOf(response, 'x-error-code') === 'needs-confirmation') return false;
    this.resultOf(response);
    return true;
  }

  async list(isShallow = false): Promise<DeletedView[]> {
    const views: DeletedView[] = [];
    for await (const { objects, folders } of this.pages('list', this.selections(), { shallow: String(isShallow) }))
      for (const { name, ...fields } of [...folders.map((name) => ({ name })), ...objects])
        views.push({ name, path: this.container.describe(name), ...fields });
    return views;
  }

  /** Returns the number of restored objects, and the names that other clients have changed meanwhile. */
  async restore(options: RestoreOptions = {}) {
    const { isRecursive = false, at, deletion, to } = options;
    const { name, isFolder } = this.location;
    if (isFolder && !isRecursive) throw this.folderError();
    const narrowed = { ...(deletion !== undefined && { deletion }), ...(to !== undefined && { to }) };
    const selections = (isRecursive ? this.selections() : [{ name }]).map((each) => ({ ...each, ...narrowed }));
    const { restored, returned, widened, skipped } = await this.restoreSelected(selections, options);
    if (restored === 0 && skipped.size === 0 && deletion !== undefined)
      throw new GatewayError('not-found', phrase`${this.location} has no deletion ${deletion} in the trash`, {
        hint: [cliOnly('`archipelago objects ls --deleted` lists the trash'), cliOnly('a folder needs --recursive')],
      });
    if (restored === 0 && skipped.size === 0) await this.expectPresent(isRecursive, at);
    const changed = this.check(skipped, 'changed', `restored: ${plural(restored, 'object')}`);
    return { restored, returned, widened, changed };
  }

  /** A selection has an exact `name` or a `prefix`, and replaces the location's name. All have one `deletion`. */
  async restoreSelected(
    selected: readonly Query[],
    { at, mayExpose = false, keepsAccess = true, onProgress }: RestoreOptions,
  ) {
    const query: Record<string, string> = { expose: String(mayExpose), ...(at !== undefined && { at }) };
    query['keep-access'] = String(keepsAccess);
    const skipped = new Map<string, Skipped>();
    let [restored, returned, widened] = [0, 0, 0];
    let selections = selected;
    while (selections.length > 0) {
      const before = restored;
      for await (const page of this.pages('restore', selections, query)) {
        [restored, query.horizon] = [restored + page.restored, page.horizon];
        [returned, widened] = [returned + page.returned, widened + page.widened];
        for (const each of page.skipped) skipped.set(each.name, each);
        onProgress?.(restored);
      }
      // The segments of a large object may have been restored after its manifest had its turn.
      const waiting = [...skipped.values()].filter(({ reason }) => restored > before && reason === 'missing-segment');
      for (const each of waiting) skipped.delete(each.name);
      const deletion = selected[0]!.deletion;
      selections = waiting.map((each) => ({ name: each.name, ...(deletion !== undefined && { deletion }) }));
    }
    return { restored, returned, widened, skipped };
  }

  /** Makes an old version of the location's file current without a copy, and so without quota. It loses its id. */
  async revert(from: { readonly name: string; readonly versionId: string }): Promise<void> {
    const query = { trash: 'revert', name: this.location.name, from: from.name, version: from.versionId };
    this.resultOf(await this.send('POST', query));
  }

  /** Returns the totals, and the names with versions that object lock protects. */
  async empty(horizon: string, hasAllVersions: boolean, onProgress?: (deleted: number) => void) {
    const { skipped, ...totals } = await this.emptySelected(this.selections(), horizon, hasAllVersions, onProgress);
    return { ...totals, locked: this.check(skipped, 'locked', `deleted: ${plural(totals.deleted, 'version')}`) };
  }

  async emptySelected(
    selected: readonly Query[],
    horizon: string,
    hasAllVersions: boolean,
    onProgress?: (deleted: number) => void,
  ) {
    const query = { horizon, 'all-versions': String(hasAllVersions) };
    const skipped = new Map<string, Skipped>();
    let [deleted, freedBytes, largeObjects] = [0, 0, 0];
    for await (const page of this.pages('empty', selected, query)) {
      [deleted, freedBytes] = [deleted + page.deleted, freedBytes + page.freedBytes];
      largeObjects += page.largeObjects;
      for (const each of page.skipped) skipped.set(each.name, each);
      onProgress?.(deleted);
    }
    return { deleted, freedBytes, largeObjects, skipped };
  }

  /** Returns the paths that were skipped for the expected reason, and throws for all others. */
  private check(skipped: ReadonlyMap<string, Skipped>, expected: string, summary: string): string[] {
    const failures = new Failures();
    for (const each of skipped.values()) if (each.reason !== expected) failures.add(skipError(this.location, each));
    failures.check([summary]);
    return Array.from(skipped.keys(), (name) => this.container.describe(name));
  }

  /** A repeated restore succeeds, and one of a wrong path must not. */
  private async expectPresent(isRecursive: boolean, at: string | undefined): Promise<void> {
    const { container } = this;
    const { name } = this.location;
    if (name === '' || (await container.probe(name)) !== 'missing') return;
    const isPresent = await container.hasObjects(`${name}/`);
    if (isPresent && isRecursive) return;
    if (!isRecursive && (isPresent || (await this.list(true)).some((each) => each.name !== name)))
      throw this.folderError();
    if ((await this.status().catch(ignoreCodes('forbidden')))?.versioning === 'off')
      throw new GatewayError('not-found', phrase`${container.path(name)} is missing, and its bucket has no trash`, {
        hint: [
          'ask the operator for a backup',
          cliOnly('`archipelago objects trash` protects against later deletions'),
        ],
      });
    const problem = at === undefined ? 'is not in the trash' : `has no version from ${at}`;
    throw new GatewayError('not-found', phrase`${container.path(name)} ${problem}`, {
      hint: [
        cliOnly(
          '`archipelago objects ls --deleted` lists the trash, and `--versions` also moved and overwritten objects',
        ),
      ],
    });
  }

  private folderError(): ArchipelagoError {
    const kind = this.location.name === '' ? 'bucket' : 'folder';
    return new GatewayError('invalid-argument', phrase`${this.location} is a ${kind}`, {
      hint: [cliOnly('pass --recursive for all objects in it')],
    });
  }

  /** A path means its own name and the names below it, and never `ab` for `a`. */
  private selections(): Query[] {
    const { name, isFolder } = this.location;
    return [...(isFolder ? [] : [{ name }]), { prefix: name && `${name}/` }];
  }

  async *pages(trash: 'list' | 'restore' | 'empty', selections: readonly Query[], query: Query) {
    for (const selection of selections) {
      for (let cursor: string | null = query.cursor ?? ''; cursor !== null; ) {
        const response = await this.send(trash === 'list' ? 'GET' : 'POST', { trash, ...selection, ...query, cursor });
        const page = this.resultOf<Page>(response);
        yield page;
        cursor = nextOf(this.container.path(), page, cursor);
      }
    }
  }

  private send(method: 'GET' | 'POST', query: Query): Promise<Response> {
    return this.session.send({ method, resource: [this.location.account, this.location.container], query });
  }

  private resultOf<Result>(response: Response): Result {
    return resultOf(this.container.path(), response);
  }
}

/** Moves the deleted files of a folder to its new name. It must precede the move of the folder's objects. */
export async function moveTrash(container: Container, from: string, to: string): Promise<void> {
  const response = await container.postMove('trash', { from, to });
  // Version 0.7.0 responds with 400. The moves of the objects report a missing right.
  if (![400, 403, 404, 405].includes(response.status)) expectStatus(container.path(from), response, 200);
}

export async function accountUsage(session: Session, account: string): Promise<AccountUsage> {
  const subject = { account, container: '', name: '' };
  const buckets: AccountUsage['buckets'] = [];
  for (let cursor = ''; ; ) {
    const response = await session.send({ method: 'GET', resource: [account], query: { usage: '', cursor } });
    const { next, ...page } = resultOf<AccountUsage & Pick<Page, 'next'>>(subject, response);
    buckets.push(...page.buckets);
    if (next === null) return { ...page, buckets };
    cursor = nextOf(subject, { next }, cursor)!;
  }
}

function nextOf(subject: ObjectPath, { next }: Pick<Page, 'next'>, cursor: string): string | null {
  if (next === null || (typeof next === 'string' && next !== cursor)) return next;
  throw unexpectedResponse(subject);
}

function resultOf<Result>(subject: ObjectPath, response: Response): Result {
  return jsonOf(subject, expectStatus(subject, response, 200)) as Result;
}

function skipError(location: ObjectLocation, { name, reason, path }: Skipped): ArchipelagoError {
  const [container = '', ...folders] = (path ?? '').split('/');
  const segment = { account: location.account, container, name: folders.join('/') };
  const problems: Partial<Record<string, readonly [ErrorCode, problem: string | Phrase, hint?: string | Clause[]]>> = {
    forbidden: ['forbidden', 'access is denied'],
    taken: ['exists', 'the name has another object now', [cliOnly('restore it under another name with --to')]],
    'manifest-reach': ['forbidden', 'access to its segments is denied'],
    'over-quota': [
      'no-space',
      'a copy of the old version would exceed the quota',
      [cliOnly('see `archipelago objects usage`')],
    ],
    'would-expose':
      path === ''
        ? [
            'conflict',
            'an ACL or a policy admits readers that it may have lacked at its deletion',
            [cliOnly('see `archipelago share ls`; revoke that access, or pass --expose')],
          ]
        : [
            'conflict',
            `the share or link of '${path ?? name}' is new, gone or changed, so it would gain readers`,
            [cliOnly('give the restored name its earlier share with `archipelago share`, or pass --expose')],
          ],
    'missing-segment': [
      'conflict',
      phrase`its segment ${segment} is missing or has changed`,
      [cliOnly('restore the segments first, with --recursive'), 'their bucket needs a trash too'],
    ],
    'needed-segment': [
      'conflict',
      'a deleted or overwritten large object needs this segment',
      [cliOnly('empty the trash of the bucket without `_segments` first, or pass --all-versions')],
    ],
    'other-writer': [
      'conflict',
      'another user or key wrote this large object',
      [cliOnly('copy it with `archipelago objects cp --version-id`')],
    ],
    'versioning-suspended': [
      'conflict',
      'versioning is suspended, so the restore could delete another version',
      'turn the trash or versioning on',
    ],
  };
  const [code, problem, hint] = problems[reason] ?? ['conflict', `the gateway has refused it (${reason})`];
  const message = phrase`${{ ...location, name }}: ${problem}`;
  return new (code === 'no-space' ? QuotaError : GatewayError)(code, message, {
    gatewayCode: reason,
    ...(hint && { hint }),
  });
}
