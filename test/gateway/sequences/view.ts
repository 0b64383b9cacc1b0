/** The state between two steps, as real requests find it. Nothing here asks the product who can read a file. */
import type { TableEntry } from '../../../src/mapper/index.ts';
import { type Gateway, hmac, jsonOf, must } from './gateway.ts';
import { BARE, BOX, contains, foldersAbove, INBOX, isFolder, split } from './paths.ts';
import type { Site } from './site.ts';
import { ADMIN, ANONYMOUS, GROUP, USERS, Violation } from './steps.ts';

const FAR_FUTURE = 4_000_000_000;

export interface FileState {
  /** Unique for each upload, and the same for its copies. */
  readonly content: string;
  /** Users, `anonymous`, links and temporary URL keys. */
  readonly readers: readonly string[];
  readonly writers: readonly string[];
  /** A Swift large object. */
  readonly hasSegments: boolean;
}

export interface Link {
  /** Stands for the random token in transcripts. */
  readonly name: string;
  /** The path where it was last listed. */
  readonly path: string;
}

interface Row {
  readonly name: string;
  readonly x_object_sharing?: string;
  readonly x_object_public?: string;
  readonly x_object_public_kind?: string;
}

interface Statement {
  readonly effect: string;
  readonly who: string;
  readonly path: string;
}

export class View {
  readonly files = new Map<string, FileState>();
  /** The buckets, and the folders that have a file or a marker. */
  readonly folders = new Set([BOX, BARE, INBOX]);
  /** The entries of each path. `storedAs` may lack the slash of a folder. */
  readonly shares = new Map<string, { read: string[]; write: string[]; storedAs: string }>();
  /** Every link that has ever been listed, by token. */
  readonly links: Map<string, Link>;
  /** The one statement of each bucket's policy. */
  readonly policies = new Map<string, Statement>();
  readonly users: readonly string[];
  readonly entries: readonly TableEntry[];
  group: readonly string[] = [];
  /** The number of requests that have tested a user's access. */
  probes = 0;
  private readonly site: Site;
  /** The users' protocol alternates, so access that only one of them gives looks like a new reader. */
  private readonly protocol: 's3' | 'swift';
  private readonly audiences = new Map<string, readonly string[]>();

  private constructor(site: Site, previous?: View) {
    this.site = site;
    this.protocol = previous?.protocol === 'swift' ? 's3' : 'swift';
    this.links = new Map(previous?.links);
    this.users = USERS.filter((user) => site.logins.has(user));
    this.entries = site.cluster.table.entries;
  }

  static async observe(site: Site, previous?: View): Promise<View> {
    const view = new View(site, previous);
    const paths: string[] = [];
    for (const bucket of [BOX, BARE, INBOX])
      for (const { name } of await view.list(bucket, '')) paths.push(bucket + name);
    for (const path of paths) for (const folder of foldersAbove(`${path}-`)) view.folders.add(folder);
    await view.readSettings();
    const fork = site.fork(view.entries);
    for (const path of paths.filter((each) => !isFolder(each))) view.files.set(path, await view.probe(path, fork));
    return view;
  }

  /** Returns the path of the share that decides. */
  nearestShare(path: string): string | undefined {
    return [path, ...foldersAbove(path)].find((each) => this.shares.has(each));
  }

  entriesAt(path: string | undefined): string[] {
    const { read = [], write = [] } = this.shares.get(path ?? '') ?? {};
    return [...read, ...write];
  }

  /** Returns the users that a share entry stands for. */
  usersOf(entry: string): string[] {
    if (entry === GROUP) return this.group.flatMap((member) => this.usersOf(member));
    return USERS.filter((user) => entry === '*' || user === entry || user === `${entry}:admin`);
  }

  /** Returns the readers of a file that is uploaded to this name, or to a new name in this folder. */
  async audienceOf(path: string): Promise<readonly string[]> {
    if (!this.audiences.has(path)) {
      const [fork, name] = [this.site.fork(this.entries), isFolder(path) ? `${path}canary` : path];
      await must(fork.swift(ADMIN, 'PUT', name, {}, 'canary'));
      this.audiences.set(path, await this.readersOf(fork, name, 'canary'));
    }
    return this.audiences.get(path)!;
  }

  /** Includes the readers of a large object's name who lack only its segments. */
  async grantedReadersOf(path: string): Promise<readonly string[]> {
    const { readers, hasSegments } = this.files.get(path)!;
    return hasSegments ? [...readers, ...(await this.audienceOf(path))] : readers;
  }

  /** A file is hidden if its share admits no other account, or excludes a reader of a folder above. */
  async isHidden(path: string): Promise<boolean> {
    const share = this.nearestShare(path);
    if (share === undefined) return false;
    if (this.entriesAt(share).every((entry) => entry === '.none' || entry === 'lab:carl')) return true;
    const own = await this.audienceOf(path);
    for (const folder of foldersAbove(share))
      if ((await this.audienceOf(folder)).some((reader) => !own.includes(reader))) return true;
    return false;
  }

  private list(bucket: string, filter: string): Promise<Row[]> {
    return jsonOf(this.site.gateway.swift(ADMIN, 'GET', `${bucket}?format=json${filter}`));
  }

  private async readSettings(): Promise<void> {
    const { gateway } = this.site;
    const { headers } = await must(gateway.swift(ADMIN, 'HEAD', 'lab'));
    this.group = String(headers['x-account-group-team'] ?? '').match(/[^,]+/g) ?? [];
    for (const bucket of [BOX, BARE]) {
      for (const row of await this.list(bucket, '&shared')) this.addShare(bucket, row);
      const policy = await gateway.s3(ADMIN, 'GET', `${bucket}?policy`);
      // The id of the statement has what the step has asked for.
      const [effect = '', who = '', path = ''] = /"Sid": ?"([^"]+)"/.exec(policy.text)?.[1]?.split(' ') ?? [];
      if (effect !== '') this.policies.set(bucket, { effect, who, path });
    }
  }

  /** The name of a folder's share may lack the slash. The names of files begin with x, y or z. */
  private addShare(bucket: string, row: Row): void {
    const path = bucket + (/(^|\/)[xyz][^/]*$/.test(row.name) ? row.name : row.name.replace(/\/?$/, '/'));
    const listOf = (right: string) => new RegExp(`${right}=([^;]+)`).exec(row.x_object_sharing!)?.[1]?.split(',') ?? [];
    if (row.x_object_sharing)
      this.shares.set(path, { read: listOf('read'), write: listOf('write'), storedAs: bucket + row.name });
    const token = row.x_object_public?.split('/').at(-1);
    if (token) this.links.set(token, { name: this.links.get(token)?.name ?? `link${this.links.size + 1}`, path });
  }

  private async probe(path: string, fork: Gateway): Promise<FileState> {
    const { status, headers, text: content } = await this.site.gateway.swift(adminOf(path), 'GET', path);
    if (status !== 200) throw new Violation('destruction', `${path} is listed, but its admin gets ${status}`);
    const readers = await this.readersOf(this.site.gateway, path, content);
    const writers: string[] = [];
    const succeeds = async (user: string, method: string, body?: string) => {
      this.probes++;
      return (await fork[this.protocol](user, method, path, {}, body)).status < 300;
    };
    for (const user of [...this.users, ANONYMOUS])
      if (await succeeds(user, 'PUT', 'canary')) writers.push(user);
      else if (readers.includes(user) && (await succeeds(user, 'DELETE')))
        throw new Violation('destruction', `${user} can delete ${path} without write access`);
    const hasSegments = 'x-object-manifest' in headers || 'x-static-large-object' in headers;
    return { content, readers, writers, hasSegments };
  }

  private async readersOf(gateway: Gateway, path: string, content: string): Promise<string[]> {
    const readers: string[] = [];
    const attempt = async (reader: string, request: ReturnType<Gateway['send']>) => {
      this.probes++;
      if ((await request).text === content) readers.push(reader);
    };
    for (const user of [...this.users, ANONYMOUS]) await attempt(user, gateway[this.protocol](user, 'GET', path));
    for (const [token, link] of this.links) {
      const rest = isFolder(link.path) ? `/${path.slice(link.path.length)}` : '';
      if (contains(link.path, path)) await attempt(link.name, gateway.send('GET', `/v1/public/${token}${rest}`));
    }
    for (const key of split(path).account === 'lab' ? this.site.urlKeys.keys() : []) {
      const signature = hmac(key, `GET\n${FAR_FUTURE}\n/v1/AUTH_${path}`).toString('hex');
      const query = `temp_url_sig=${signature}&temp_url_expires=${FAR_FUTURE}`;
      await attempt(key, gateway.send('GET', `/v1/AUTH_${path}?${query}`));
    }
    return readers;
  }
}

const adminOf = (path: string) => (contains(INBOX, path) ? 'partner:admin' : ADMIN);

export const isUrlKey = (reader: string): boolean => reader.startsWith('key');
