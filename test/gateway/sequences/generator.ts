/** Draws the next step from the present state. Names are few, so that they collide and are used again. */
import { Prng } from '../../../src/base/index.ts';
import { CLIENTS } from './clients/perform.ts';
import { type Departure, nameOf } from './oracle/history.ts';
import {
  BARE,
  BOX,
  baseNameOf,
  bucketOf,
  contains,
  foldersAbove,
  INBOX,
  isFolder,
  parentOf,
  targetOf,
} from './paths.ts';
import { ADMIN, GROUP, isMember, type Kind, type Operation, type Step, type Via } from './steps.ts';
import type { View } from './view.ts';

const FILES = ['x', 'y', 'z'];
const FOLDERS = ['a/', 'b/'];
const GRANTEES = ['partner', 'partner', 'third', 'lab:carl', 'partner:dora'];
const REMOVABLE = ['lab:carl', 'partner:dora', 'third:admin'];
const FIRST_FILES = ['a/x', 'a/b/x', 'a/b/y', 'b/x'].map((name) => BOX + name).concat(`${BARE}a/x`, `${BARE}b/x`);
const MAX_FILES = 12;
const MAX_DEPTH = 4;

/** Each sequence leaves out some of these groups, so that the others interact more often. */
const OPTIONAL: readonly Partial<Record<Kind, number>>[] = [
  { 'upload-large': 3, 'upload-static': 2 },
  { 'join-group': 3, 'leave-group': 1, 'remove-group': 1 },
  { acl: 2, 'public-acl': 3, 'private-acl': 2 },
  { policy: 3, 'remove-policy': 1 },
  { 'url-key': 2, reset: 1, 'suspend-admin': 1, 'remove-admin': 1 },
  { 'remove-user': 4, 'create-user': 8, acl: 3 },
  { sync: 4, 'empty-trash': 1 },
];
const WEIGHTS: Partial<Record<Kind, number>> = {
  ...{ upload: 6, 'upload-beside': 1, 'create-folder': 1, copy: 5, move: 8, delete: 6 },
  ...{ share: 7, link: 3, revoke: 5, hide: 4, unhide: 1, restore: 5, 'restore-version': 2, 'restore-time': 3 },
};

/** The operations that often follow another one, near the same place. */
const SEQUELS: Partial<Record<Kind, readonly Kind[]>> = {
  delete: ['move', 'move', 'share', 'link', 'hide', 'upload', 'upload'],
  share: ['share', 'share', 'hide', 'hide', 'restore'],
  link: ['restore'],
  hide: ['copy', 'move', 'restore'],
  acl: ['remove-user'],
  'remove-user': ['create-user'],
};

export class Generator {
  private readonly prng: Prng;
  private readonly kinds: Kind[];
  private view!: View;
  private departures: readonly Departure[] = [];
  /** The path of a recent step. Faults need several steps near one place. */
  private focus = BOX;
  private previous: Operation = { kind: 'reset' };
  private isSequel = false;

  constructor(seed: number) {
    this.prng = new Prng(seed);
    const weights = Object.assign({ ...WEIGHTS }, ...OPTIONAL.filter(() => this.prng.chance(0.4)));
    this.kinds = Object.entries<number>(weights).flatMap(([kind, weight]) => Array(weight).fill(kind));
  }

  next(id: number, view: View, departures: readonly Departure[]): Step {
    [this.view, this.departures] = [view, departures];
    const first = FIRST_FILES[id - 1];
    if (first) return { id, by: ADMIN, via: 's3', kind: 'upload', path: first, content: `content${id}` };
    for (;;) {
      const sequels = SEQUELS[this.previous.kind] ?? [];
      this.isSequel = sequels.length > 0 && this.prng.chance(0.5);
      const kind = this.pick(this.isSequel ? sequels : this.kinds);
      const operation = this.draw(id <= FIRST_FILES.length + 2 ? 'share' : kind, id);
      if (operation === null || Object.values(operation).includes(undefined)) continue;
      if ('path' in operation && operation.path !== bucketOf(operation.path)) this.focus = operation.path;
      this.previous = operation;
      return { id, by: this.userFor(operation), via: this.clientFor(operation), ...operation };
    }
  }

  /** Returns undefined for an empty list. */
  private pick<Item>(items: Iterable<Item>): Item {
    const all = [...items];
    return all[this.prng.below(all.length || 1)]!;
  }

  private clientFor(operation: Operation): Via {
    if (operation.kind.endsWith('-user') && 'who' in operation && !isMember(operation.who)) return 'operator';
    // Only the CLI can revoke what the path's own share does not have.
    if (
      operation.kind === 'revoke' &&
      operation.who !== 'link' &&
      !this.view.entriesAt(operation.path).includes(operation.who)
    )
      return 'cli';
    return this.pick((Object.keys(CLIENTS) as Via[]).filter((via) => operation.kind in CLIENTS[via]));
  }

  /** Mostly the admin. Otherwise a user who has some access, and who may well be refused. */
  private userFor(operation: Operation): string {
    if (!/^(upload|copy|move|delete)/.test(operation.kind) || this.prng.chance(0.75)) return ADMIN;
    const { path = '', from = path } = operation as { path?: string; from?: string };
    const near = [...this.view.files].filter(([name]) => contains(isFolder(from) ? from : parentOf(from), name));
    return (
      this.pick(near.flatMap(([, { writers }]) => writers.filter((each) => this.view.users.includes(each)))) ?? ADMIN
    );
  }

  private folder(): string {
    const folders = [...this.view.folders].filter((each) => each !== INBOX && foldersAbove(each).length < MAX_DEPTH);
    return this.pick([...folders, ...folders.filter((each) => contains(BOX, each))]);
  }

  /** A file or a folder that the admin's account has. */
  private item(): string {
    const folders = [...this.view.folders].filter((each) => each !== bucketOf(each));
    const items = [...this.view.files.keys(), ...folders, ...folders].filter((each) => !contains(INBOX, each));
    const near = items.filter((each) => contains(each, this.focus) || contains(this.focus, each));
    if (near.length > 0 && (this.isSequel || this.prng.chance(0.3))) return this.pick(near);
    return this.pick([...items, ...items.filter((each) => contains(BOX, each))]);
  }

  /** Repeats an entry at least two levels above or below its share, so that a folder between them can be hidden. */
  private nestedShare(): Operation<'share'> | null {
    const { view } = this;
    const shares = this.entries().flatMap(([at, who]) => {
      const inner = [...view.files.keys(), ...view.folders].filter((each) => foldersAbove(each).indexOf(at) > 0);
      return [...inner, ...foldersAbove(at).slice(1, -1)].map((path) => ({ path, who }));
    });
    return shares.length > 0 ? { kind: 'share', ...this.pick(shares), right: 'read' } : null;
  }

  /** Returns each share entry that admits users, with its path. */
  private entries(): (readonly [string, string])[] {
    const all = [...this.view.shares.keys()].flatMap((at) => this.view.entriesAt(at).map((who) => [at, who] as const));
    return all.filter(([, who]) => who !== '.none');
  }

  /** Returns the folders without a share that inherit an entry, and contain a share that repeats it. */
  private foldersBetweenShares(): string[] {
    const { view } = this;
    return this.entries().flatMap(([at, who]) =>
      foldersAbove(at).filter(
        (each) => !view.shares.has(each) && view.entriesAt(view.nearestShare(each)).includes(who),
      ),
    );
  }

  private transfer(id: number, from: string | undefined): { from: string; to: string } | null {
    if (from === undefined) return null;
    if (isFolder(from) && this.prng.chance(this.isSequel ? 0.7 : 0.1)) return { from, to: `${parentOf(from)}r${id}/` };
    const folder = this.prng.chance(0.05) ? INBOX : this.pick([parentOf(from), this.folder(), this.folder()]);
    const names = isFolder(from)
      ? [...FOLDERS, `r${id}/`, '']
      : [...FILES, baseNameOf(from), '', `a/${baseNameOf(from)}`];
    const name = isFolder(from) ? 'x' : baseNameOf(from);
    const namesake = this.pick(
      [...this.view.files.keys()].filter((each) => baseNameOf(each) === name && each !== from),
    );
    const to = namesake && this.prng.chance(0.25) ? parentOf(namesake) : folder + this.pick(names);
    const target = targetOf({ from, to }, from);
    return contains(from, target) || contains(target, from) ? null : { from, to };
  }

  private draw(kind: Kind, id: number): Operation | null {
    const { view } = this;
    const isFull = view.files.size >= MAX_FILES;
    const bucket = this.pick([BOX, BOX, BARE]);
    const departure = this.pick(this.departures.filter((each) => contains(BOX, nameOf(each))).slice(-6));
    const oldName = departure && this.pick(departure.names);
    switch (kind) {
      case 'upload':
      case 'upload-large':
      case 'upload-static':
      case 'upload-beside': {
        const fresh = this.folder() + this.pick(['', '', ...FOLDERS]) + this.pick(FILES);
        const existing = this.pick(view.files.keys());
        const vacated = this.departures.at(-1)?.names[0];
        if (this.isSequel && vacated) return { kind, path: vacated, content: `content${id}` };
        const path = isFull || kind === 'upload-beside' ? existing : this.pick([fresh, fresh, existing, oldName]);
        return { kind, path, content: `content${id}` };
      }
      case 'create-folder':
        return { kind, path: this.folder() + this.pick(FOLDERS) };
      case 'copy':
      case 'move': {
        const transfer = this.transfer(id, this.item());
        return transfer && !(isFull && kind === 'copy') ? { kind, ...transfer } : null;
      }
      case 'sync': {
        const from = this.item();
        if (from === undefined) return null;
        const [path, to] = [this.pick(foldersAbove(from)), this.transfer(id, from)?.to];
        return to && contains(path, to) ? { kind, path, from, to } : { kind, path, from };
      }
      case 'delete': {
        const shared = this.pick([...view.shares.keys()].filter((each) => view.folders.has(each)));
        return view.files.size > 3 ? { kind, path: shared && this.prng.chance(0.25) ? shared : this.item() } : null;
      }
      case 'link':
        return { kind, path: this.item() };
      case 'share': {
        if (this.prng.chance(0.25)) return this.nestedShare();
        const known = this.entries().map(([, each]) => each);
        const who = this.pick([...GRANTEES, ...known, ...(view.group.length > 0 ? [GROUP, GROUP, GROUP] : [])]);
        const isRepeated = this.isSequel && this.previous.kind === 'share' && this.prng.chance(0.6);
        if (isRepeated) return { ...(this.previous as Operation<'share'>), path: this.item() };
        const right = this.pick(['read', 'read', 'write'] as const);
        return { kind, path: this.item(), who: this.prng.chance(0.04) ? '*' : who, right };
      }
      case 'revoke': {
        const links = Array.from(view.links.values(), ({ path }) => [path, 'link'] as const);
        const [at, who] = this.pick([...this.entries(), ...links]) ?? [];
        if (at === undefined || who === undefined) return null;
        const path = this.pick([at, at, at, ...foldersAbove(at).slice(0, -1)]);
        return { kind, path, who: this.prng.chance(0.2) ? 'all' : who };
      }
      case 'hide': {
        const above = this.pick([...view.shares.keys()].flatMap((each) => foldersAbove(each).slice(0, -1)));
        const between = this.pick(this.foldersBetweenShares());
        const path = between && this.prng.chance(0.7) ? between : this.pick([this.item(), above ?? this.item()]);
        return view.shares.has(path) ? null : { kind, path };
      }
      case 'unhide':
        return {
          kind,
          path: this.pick([...view.shares.keys()].filter((path) => view.entriesAt(path).includes('.none'))),
        };
      case 'join-group':
        return { kind, who: this.pick(GRANTEES) };
      case 'leave-group':
        return { kind, who: this.pick(view.group) };
      case 'acl':
        return { kind, path: bucket, who: this.pick(['third', 'lab:carl', 'partner:dora', '.r:*']) };
      case 'public-acl':
        return { kind, path: this.pick([...view.files.keys()].filter((each) => !contains(INBOX, each))) };
      case 'private-acl':
      case 'remove-policy':
        return { kind, path: bucket };
      case 'policy': {
        const effect = this.pick(['Allow', 'Deny'] as const);
        const who = this.pick([...REMOVABLE, 'partner:admin', effect === 'Allow' ? '*' : 'partner:admin']);
        return { kind, path: this.folder(), effect, who };
      }
      case 'url-key':
        return { kind, path: this.pick(['lab/', bucket]) };
      case 'restore':
      case 'empty-trash': {
        const deleted = this.departures.filter((each) => each.cause === 'deleted' && each.isPromised);
        const name = this.pick(deleted.slice(-6).map(nameOf));
        return name ? { kind, path: this.pick([name, ...foldersAbove(name)]) } : null;
      }
      case 'restore-version':
        return { kind, path: oldName, age: this.pick([0, 0, 0, 1]) };
      case 'restore-time':
        return oldName && !isFull ? { kind, path: this.pick(foldersAbove(oldName)), before: departure.id } : null;
      case 'remove-user':
      case 'create-user':
        return {
          kind,
          who: this.pick(REMOVABLE.filter((each) => view.users.includes(each) === (kind === 'remove-user'))),
        };
      default:
        return { kind };
    }
  }
}
