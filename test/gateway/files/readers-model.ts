/**
 * Random sequences of the page's actions against the real gateway. After each action, real requests of three users and
 * of every link show who reads each file. A file may gain only the readers that the page has displayed for the
 * destination, unless it was hidden, and those that the user has accepted in a question.
 */
import { hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { expect } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import * as changes from '../../../src/gateway/files/web/changes.ts';
import { findFreeName, isTaken } from '../../../src/gateway/files/web/names.ts';
import { ancestorsOf, baseName, type Entry, parentOf } from '../../../src/gateway/files/web/places.ts';
import { readAccess, ShareEditor } from '../../../src/gateway/files/web/sharing/access.ts';
import { audienceOf, readShares, sharesAbove } from '../../../src/gateway/files/web/sharing/audience.ts';
import { digestFile } from '../../../src/gateway/files/web/uploads/digests.ts';
import { planUploads } from '../../../src/gateway/files/web/uploads/plan.ts';
import { type Decision, UploadQueue } from '../../../src/gateway/files/web/uploads/queue.ts';
import type { UploadRequest } from '../../../src/gateway/files/web/uploads/transfer.ts';
import { Container } from '../../../src/object-client/container.ts';
import { revokeInside } from '../../../src/object-client/inner-shares.ts';
import { newDeletionId, selectionOf } from '../../../src/object-client/objects/deletions.ts';
import { Trash } from '../../../src/object-client/objects/trash.ts';
import type { Response, Session } from '../../../src/object-client/protocol.ts';
import { NewReadersError } from '../../../src/object-client/readers.ts';
import { startGateway } from '../../object-client/support.ts';
import { send } from '../swift/client.ts';

/** The share entry of each user. */
const USERS = { other: 'other:bob', third: 'third:eve', 'demo:carl': 'demo:carl' };
/** Few names, so that deleted ones are often used again. */
const FOLDERS = ['a', 'b'];
const FILES = ['x', 'y'];
const MAX_FILES = 14;
const BOX = { account: 'demo', bucket: 'box', name: '' };

interface FileState {
  /** Unique for each upload, and the same for its copies. */
  readonly content: string;
  /** Share entries and the URLs of links. */
  readonly readers: readonly string[];
  /** The path of the share that decides. */
  readonly sharedBy: string | undefined;
}

type Files = ReadonlyMap<string, FileState>;

interface Deletion {
  readonly id: string;
  readonly entry: Entry;
  readonly original: Files;
  /** The readers shrink with each revocation. */
  readonly files: Map<string, FileState>;
  /** Only revocations have followed, so a restore must return exactly these readers. */
  isExact: boolean;
}

const folderAt = (name: string) => ({ ...BOX, name });

const entryAt = (name: string): Entry => ({
  ...{ ...BOX, name, isFolder: name.endsWith('/') },
  ...{ bytes: null, modifiedAt: null, etag: null, contentType: null },
});

const contains = (path: string, name: string) => (path.endsWith('/') ? name.startsWith(path) : name === path);

/** Returns how often each situation has occurred. */
export async function runSequence(seed: number, length: number): Promise<Map<string, number>> {
  const world = new World(seed, await startBox());
  for (let count = 0; count < length; count++) await world.act();
  return world.seen;
}

async function startBox() {
  const gateway = await startGateway();
  const { swift, users, request } = gateway;
  const tokens = new Map<string, Record<string, string>>();
  for (const [entry, user] of Object.entries(USERS))
    tokens.set(entry, await users.add(user, entry === user ? 'member' : 'owner'));
  const anonymous = (method: string, url: string) =>
    swift.handle({ method, url, origin: '', headers: {}, body: Readable.from([]) });
  const deliver = async ({ method, resource, query, headers = {}, body = new Uint8Array() }: UploadRequest) => {
    const path = `${resource.slice(1).map(encodeURIComponent).join('/')}?${new URLSearchParams(query)}`;
    return (await request(method, path, body instanceof Blob ? await body.bytes() : body, headers)) as Response;
  };
  const info = JSON.parse(String((await anonymous('GET', '/info')).body));
  const session = { account: 'demo', maxHashes: 100, info, send: deliver } as Session;
  await gateway.store({ 'a/x': '1', 'a/y': '2', 'a/b/x': '3', 'b/x': '4', x: '5' });
  await request('POST', 'box?trash=set&retention=86400');
  const opens = async (url: string) => (await anonymous('HEAD', url)).status === 200;
  const reads = async (entry: string, name: string) =>
    (await send(swift, { method: 'HEAD', path: `demo/box/${encodeURI(name)}` }, tokens.get(entry))).status === 200;
  return { ...gateway, session, deliver, opens, reads };
}

class World {
  readonly seen = new Map<string, number>();
  private readonly seed: number;
  private readonly box: Awaited<ReturnType<typeof startBox>>;
  private readonly session: Session;
  private readonly log: string[] = [];
  private readonly deletions: Deletion[] = [];
  /** The last path of each link that has ever existed. */
  private readonly links = new Map<string, string>();
  private shares: Awaited<ReturnType<typeof readShares>> = new Map();
  private files: Files = new Map();
  private names: string[] = [];
  private draws = 0;

  constructor(seed: number, box: World['box']) {
    this.seed = seed;
    this.box = box;
    this.session = box.session;
  }

  async act(): Promise<void> {
    if (this.log.length === 0) await this.observe();
    const grow = [() => this.upload(), () => this.transfer(false)];
    const grant = [() => this.grant(), () => this.grant()];
    const undo = this.deletions.length > 0 ? [() => this.restore(), () => this.restore(), () => this.revoke()] : [];
    const others = [() => this.transfer(true), () => this.remove(), () => this.remove(), () => this.createFolder()];
    if (this.files.size === 0) return this.upload();
    if (this.log.length < 4) return this.grant();
    await this.pick([...(this.files.size < MAX_FILES ? [...grow, ...grow] : []), ...grant, ...undo, ...others])();
  }

  private pick<Item>(items: readonly Item[]): Item {
    return items[hash('sha256', `${this.seed} ${this.draws++}`, 'buffer').readUInt32BE() % items.length]!;
  }

  private note(situation: string): void {
    this.seen.set(situation, (this.seen.get(situation) ?? 0) + 1);
  }

  private folders(): string[] {
    const above = this.names.flatMap((name) => ancestorsOf(folderAt(`${name}-`)).map((each) => each.name));
    return [...new Set(['', ...above])];
  }

  private items(): string[] {
    return [...this.folders().slice(1), ...this.files.keys()];
  }

  private async observe(): Promise<Files> {
    const { box } = this;
    const rows: { name: string; hash: string }[] = JSON.parse(
      String((await box.request('GET', 'box?format=json')).body),
    );
    [this.names, this.shares] = [rows.map(({ name }) => name), await readShares(this.session, BOX, '')];
    for (const { name, x_object_public: url } of this.shares.values()) if (url) this.links.set(url, name);
    const files = new Map<string, FileState>();
    for (const { name, hash: content } of rows.filter((row) => !row.name.endsWith('/'))) {
      const readers: string[] = [];
      for (const entry of Object.keys(USERS)) if (await box.reads(entry, name)) readers.push(entry);
      for (const [url, path] of this.links) {
        const below = path === name ? '' : `/${name.slice(path.length)}`;
        if (contains(path, name) && (await box.opens(new URL(url).pathname + encodeURI(below)))) readers.push(url);
      }
      const sharedBy = sharesAbove(this.shares, name).find((row) => row.x_object_sharing)?.name;
      files.set(name, { content, readers, sharedBy });
    }
    const before = this.files;
    this.files = files;
    return before;
  }

  /** Returns the readers that the page displays for a folder. */
  private shown(folder: string): string[] {
    const { entries, hasLink } = audienceOf(this.shares, folder);
    const links = [...this.shares.values()].flatMap((row) => (contains(row.name, folder) && row.x_object_public) || []);
    return [...entries, ...(hasLink ? links : [])];
  }

  private isHidden(name: string): boolean {
    const above = ancestorsOf(folderAt(name)).flatMap((folder) => this.shown(folder.name));
    return (
      audienceOf(this.shares, name).isHidden || above.some((each) => !this.files.get(name)!.readers.includes(each))
    );
  }

  /** Returns the readers that the user has accepted. A refusal of the gateway ends the action. */
  private async withConsent(folder: string, action: (accepts: boolean) => Promise<unknown>): Promise<string[]> {
    const error = await action(false).then(
      () => null,
      (thrown) => thrown,
    );
    if (!(error instanceof NewReadersError)) {
      if (
        error !== null &&
        !(error instanceof ArchipelagoError && ['conflict', 'exists', 'invalid-argument'].includes(error.code))
      )
        throw error;
      return [];
    }
    const { gains } = error;
    const isLeftover = gains.every((gain) => gain.isLeftover && !gain.hasLink);
    const choice = this.pick(['cancel', 'accept', ...(isLeftover ? ['end'] : [])]);
    this.log.push(`  ${choice}`);
    this.note(isLeftover ? 'question about a leftover' : 'question about a destination');
    if (choice === 'cancel') return [];
    if (choice === 'end') await changes.endLeftovers(this.session, folderAt(folder), gains);
    const linksAt = (paths: readonly string[]) => paths.flatMap((path) => this.shares.get(path)?.x_object_public ?? []);
    const named = gains.flatMap(({ entries = [], hasLink, paths = [] }) => [
      ...entries,
      ...(hasLink ? linksAt(paths) : []),
    ]);
    const further = await this.withConsent(folder, (accepts) => action(accepts || choice === 'accept'));
    return choice === 'accept' ? named : further;
  }

  /** `allowedFor` returns the readers that a new or changed file may have. All other files must keep theirs. */
  private async verify(allowedFor: (name: string, before: Files) => readonly string[], replaced: string[] = []) {
    const before = await this.observe();
    for (const [name, { content, readers }] of this.files) {
      const kept = before.get(name)?.content === content ? before.get(name)!.readers : null;
      if (kept !== null && !replaced.includes(name)) this.check(`the readers of ${name} have changed`, readers, kept);
      else this.checkWithin(name, readers, [...(kept ?? []), ...allowedFor(name, before)]);
    }
  }

  private checkWithin(name: string, readers: readonly string[], allowed: readonly string[]): void {
    this.check(
      `${name} has new readers`,
      readers.filter((each) => !allowed.includes(each)),
      [],
    );
  }

  private check(problem: string, actual: readonly string[], expected: readonly string[]): void {
    expect(actual.toSorted(), `seed ${this.seed}: ${problem} after\n${this.log.join('\n')}\n`).toEqual(
      expected.toSorted(),
    );
  }

  private begin(description: string, isRevocation = false): void {
    this.log.push(description);
    for (const deletion of this.deletions) deletion.isExact &&= isRevocation;
  }

  private async grant(): Promise<void> {
    const item = folderAt(this.pick(this.items()));
    const kind = this.pick([...Object.keys(USERS), 'link', 'link', 'hide', 'hide']);
    this.begin(`grant ${kind} on ${item.name}`);
    const access = await readAccess(this.session, item);
    const editor = new ShareEditor(this.session, item, access);
    if (kind === 'hide') await editor.hide();
    else if (kind !== 'link') await editor.add([kind], 'read', this.pick([true, false]));
    else if (access.links.length === 0) await editor.publish(null);
    await this.observe();
  }

  private async revoke(): Promise<void> {
    const deleted = this.deletions.flatMap(({ files }) =>
      [...files.values()].flatMap(({ sharedBy }) => sharedBy ?? []),
    );
    const above = deleted.flatMap((name) => ancestorsOf(folderAt(name)).map((each) => each.name));
    const path = this.pick([...this.shares.keys(), ...deleted, ...above, 'a/'].filter(Boolean));
    const entry = this.pick([...Object.keys(USERS), 'link']);
    const item = folderAt(path);
    const access = await readAccess(this.session, item);
    const isPresent = entry === 'link' ? access.links.length > 0 : access.own.read.includes(entry);
    // The page's plain removal must reach the trash without a further request.
    const isRecursive = !isPresent || this.pick([true, false]);
    this.begin(`revoke ${entry} on ${path}${isRecursive ? ' and below' : ''}`, true);
    const editor = new ShareEditor(this.session, item, access);
    const isReached = (at: string | undefined, isLive: boolean) =>
      at !== undefined && contains(path, at) && (isRecursive || at === path || !isLive);
    const isRevoked = (reader: string, { sharedBy }: FileState) => {
      const linked = this.links.get(reader);
      return entry === 'link'
        ? isReached(linked, this.shares.get(linked ?? '')?.x_object_public === reader)
        : reader === entry &&
            isReached(
              sharedBy,
              audienceOf(this.shares, sharedBy ?? '').entries.includes(entry) && this.shares.has(sharedBy ?? ''),
            );
    };
    for (const { files } of this.deletions)
      for (const [name, file] of files) {
        const readers = file.readers.filter((reader) => !isRevoked(reader, file));
        if (readers.length < file.readers.length) this.note('revocation in the trash');
        files.set(name, { ...file, readers });
      }
    if (isPresent) await (entry === 'link' ? editor.unpublish(path) : editor.remove(entry));
    const revocation = { read: entry === 'link' ? [] : [entry], write: [], endsLinks: entry === 'link' };
    const folder = { account: 'demo', container: 'box', name: path.replace(/\/$/, '') };
    if (isRecursive) await revokeInside(this.session, folder, revocation);
    const before = await this.observe();
    for (const [name, { readers }] of this.files) this.checkWithin(name, readers, before.get(name)!.readers);
  }

  private async upload(): Promise<void> {
    const folder = this.pick(this.folders());
    const path = this.pick(['', '', ...FOLDERS.map((name) => `${name}/`)]) + this.pick(FILES);
    const decision = this.pick<Decision>(['keep-both', 'keep-both', 'replace']);
    this.begin(`upload ${path} to /${folder}, ${decision}`);
    const file = new File([`upload ${this.log.length}`], path);
    const existing = this.files.get(folder + path);
    const isHidden = existing !== undefined && this.isHidden(folder + path);
    if (isHidden && decision === 'keep-both') this.note('second edition of a hidden file');
    const shown = isHidden ? [] : this.shown(folder);
    const accepted = await this.withConsent(folder, async (accepts) => {
      const given = { path, bytes: file.size, open: async () => file };
      const sources = await planUploads(this.session, folderAt(folder), [given]);
      if (!accepts) await changes.refuseNewReaders(this.session, folderAt(folder), [path]);
      await this.runQueue((queue) => queue.add(folderAt(folder), sources), decision);
    });
    await this.verify(() => [...shown, ...accepted, ...(existing?.readers ?? [])]);
  }

  private async runQueue(add: (queue: UploadQueue) => void, decision: Decision): Promise<void> {
    const idle = Promise.withResolvers<void>();
    const hashFile = (file: File) => digestFile({ file, readsTwice: false }, () => {});
    const tools = { session: this.session, send: this.box.deliver, hash: hashFile, pause: async () => {} };
    const queue = new UploadQueue(tools, () =>
      queueMicrotask(() => {
        for (const each of [...queue.byState.conflict]) queue.decide(each, decision, each.existing);
        if (queue.count('stored', 'failed') > 0) idle.resolve();
      }),
    );
    add(queue);
    await idle.promise;
    expect([...queue.byState.failed].map(({ error }) => error)).toEqual([]);
  }

  private async transfer(isMove: boolean): Promise<void> {
    const { session } = this;
    const entry = entryAt(this.pick(this.items()));
    const destinations = this.folders().filter((each) => !contains(entry.name, each));
    const folder = this.pick([parentOf(entry).name, this.pick(destinations), this.pick(destinations)]);
    let name = this.pick([baseName(entry), this.pick(entry.isFolder ? FOLDERS : FILES)]);
    const isInPlace = folder + name === entry.name.replace(/\/$/, '');
    if ((await isTaken(session, folderAt(folder), name)) && (isInPlace || this.pick([true, false])))
      name = await findFreeName(session, folderAt(folder), entry, new Set());
    this.begin(`${isMove ? 'move' : 'copy'} ${entry.name} to /${folder}${name}`);
    const target = folder + name + (entry.isFolder ? '/' : '');
    const hidden = [...this.files.keys()].filter((each) => contains(entry.name, each) && this.isHidden(each));
    if (hidden.length > 0) this.note(isMove ? 'move of a hidden file' : 'copy of a hidden file');
    const shown = this.shown(folder);
    const replaces = await new Container(session, 'demo', 'box').listRevisions(target, entry.isFolder);
    const accepted = await this.withConsent(folder, async (acceptsReaders) => {
      await changes.transferItem(
        session,
        folderAt(folder),
        { entry, name, replaces, acceptsReaders },
        { isMove, shownFolder: folder },
      );
      if (isMove) await changes.keepParents(session, [entry]);
    });
    const originOf = (path: string) => entry.name + path.slice(target.length);
    // A file that is replaced by its own copy may lose readers.
    const mayChange = (path: string) => contains(target, path) && this.files.has(originOf(path));
    await this.verify(
      (path, before) => [
        ...(before.get(originOf(path))?.readers ?? []),
        ...(hidden.includes(originOf(path)) ? [] : shown),
        ...accepted,
      ],
      [...this.files.keys()].filter(mayChange),
    );
  }

  private async createFolder(): Promise<void> {
    const [folder, name] = [this.pick(this.folders()), this.pick(FOLDERS)];
    if (await isTaken(this.session, folderAt(folder), name)) return;
    this.begin(`create /${folder}${name}/`);
    const shown = this.shown(folder);
    const accepted = await this.withConsent(folder, (accepts) =>
      changes.createFolder(this.session, folderAt(folder), name, accepts),
    );
    await this.verify(() => []);
    const readers = this.names.includes(`${folder}${name}/`) ? this.shown(`${folder}${name}/`) : [];
    this.checkWithin('the folder', readers, [...shown, ...accepted]);
  }

  private async remove(): Promise<void> {
    const entry = entryAt(this.pick(this.items()));
    // Another client leaves the shares of a folder.
    const endsShares = this.pick([true, true, false]);
    this.begin(`delete ${entry.name}${endsShares ? '' : ' with another client'}`);
    const id = newDeletionId();
    const files = new Map([...this.files].filter(([name]) => contains(entry.name, name)));
    await changes.deleteItem(this.session, entry, { deletionId: id, endsShares });
    if (endsShares) await changes.keepParents(this.session, [entry]);
    await this.verify(() => []);
    const remaining = [...this.shares.keys()].filter((path) => endsShares && contains(entry.name, path));
    this.check(
      'the deleted path has grants',
      remaining.filter((path) => this.shares.get(path)!.x_object_sharing !== 'read=.none'),
      [],
    );
    this.deletions.push({ id, entry, files, original: new Map(files), isExact: true });
    if (this.pick([true, false, false])) await this.revoke();
    if (this.pick([true, false, false])) await this.restore(this.deletions.length - 1);
  }

  private async restore(index = this.pick([...this.deletions.keys()])): Promise<void> {
    const { id, entry, files, original, isExact } = this.deletions.splice(index, 1)[0]!;
    this.begin(`restore ${entry.name}`);
    const trash = new Trash(this.session, { account: 'demo', container: 'box', name: '', isFolder: true });
    const selection = selectionOf({ id, kind: entry.isFolder ? 'folder' : 'file', path: entry.name });
    const granted = new Map([...files.keys()].map((name) => [name, this.shown(name)]));
    const { skipped, returned } = await trash.restoreSelected([selection], { keepsAccess: true });
    if (returned > 0) this.note('returned access');
    if ([...skipped.values()].some(({ reason }) => reason === 'would-expose')) this.note('question about a restore');
    // A reader who was revoked, and then granted again, had the file at its deletion.
    await this.verify((name) => [
      ...files.get(name)!.readers,
      ...granted.get(name)!.filter((each) => original.get(name)!.readers.includes(each)),
    ]);
    if (!isExact) return;
    this.note('undo');
    for (const [name, { readers }] of files)
      this.check(
        `${name} has not returned to its earlier state`,
        this.files.get(name)?.readers ?? ['missing'],
        readers,
      );
  }
}
