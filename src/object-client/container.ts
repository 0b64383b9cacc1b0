/** The requests for one container and its objects. */
import { SerialQueue } from '../base/portable.ts';
import { BLOCK_BYTES, blockLength, countBlocks, type Hashmap } from './blocks.ts';
import { formatLocation, type ObjectPath } from './location.ts';
import { ACCOUNT_PREFIX, listPages, type Response, type Session, type StorageRequest, utf8 } from './protocol.ts';
import { expectStatus, GatewayError, headerOf, jsonOf, unexpectedResponse } from './responses.ts';
import { cliOnly, phrase } from './wording.ts';

const FOLDER_TYPE = 'application/directory';
/** The content types with which Swift clients mark a folder. */
const FOLDER_TYPES = /^(application\/(x-directory|directory|folder)|text\/directory)\b/;
/** A gateway handles only two larger hashmaps of an account at a time, and each may take minutes. */
const LARGE_HASHMAP_BYTES = 256 << 10;
const HASHMAP = { hashmap: '', format: 'json' };

export interface RemoteObject {
  readonly name: string;
  readonly bytes: number;
  /** The MD5 of the content, for an object that has one. */
  readonly etag: string;
  /** Null if the server would have to read the object for it. */
  readonly merkleHash: string | null;
  readonly isFolderMarker: boolean;
  /** Null for an entry of a listing. */
  readonly headers: Response['headers'] | null;
}

/** Identifies a state of an object, also in a bucket without versioning. */
export interface Revision {
  readonly etag: string;
  readonly modifiedAtMs: number;
}

export interface RemoteListing {
  readonly objects: RemoteObject[];
  /** The listing has only what is shared with the user. */
  readonly isFiltered: boolean;
}

interface ListingRow {
  name: string;
  bytes: number;
  hash: string;
  content_type: string;
  last_modified: string;
  x_object_hash?: string;
}

export type Headers = Readonly<Record<string, string>>;

interface CopySource {
  readonly container: Container;
  readonly name: string;
  readonly versionId?: string | undefined;
  /** The server removes the source in the step that stores the copy. */
  readonly isMove?: boolean;
}

export class Container {
  readonly name: string;
  readonly session: Session;
  readonly account: string;
  private readonly largeHashmaps = new SerialQueue();

  constructor(session: Session, account: string, name: string) {
    this.session = session;
    this.account = account;
    this.name = name;
  }

  /** The size of the largest object that a hashmap can create. */
  get maxHashmapBytes(): number {
    return this.session.maxHashes * BLOCK_BYTES;
  }

  /** Returns whether the user is an owner of the account. Other users do not see all shares and public links. */
  async isOwned(): Promise<boolean> {
    const response = await this.session.send({ method: 'HEAD', resource: [this.account] });
    return response.status < 300 && response.headers['x-listing-filtered'] !== 'true';
  }

  path(name = ''): ObjectPath {
    return { account: this.account, container: this.name, name };
  }

  /** Returns the location of an object as the user writes it. */
  describe(name = ''): string {
    return formatLocation(this.path(name));
  }

  /** Returns whether the container is missing from the user's own account. */
  async isCreatable(): Promise<boolean> {
    return this.account === this.session.account && (await this.send('', { method: 'HEAD' })).status === 404;
  }

  async create(): Promise<void> {
    await this.expect('', { method: 'PUT' }, 201, 202);
  }

  async list(prefix: string): Promise<RemoteListing> {
    const objects: RemoteObject[] = [];
    let isFiltered = false;
    const subject = this.path(prefix);
    for await (const page of listPages<ListingRow>(this.session, subject, [this.account, this.name], { prefix })) {
      isFiltered ||= page.isFiltered;
      for (const { name, bytes, hash: etag, content_type: type, x_object_hash: merkleHash } of page.rows) {
        if (!name.startsWith(prefix) || !Number.isSafeInteger(bytes)) throw unexpectedResponse(subject);
        const isFolderMarker = marksFolder(name, bytes, type);
        objects.push({ name, bytes, etag, merkleHash: merkleHash || null, isFolderMarker, headers: null });
      }
    }
    return { objects, isFiltered };
  }

  /** Returns the revision of an object or, for a folder's prefix, of all objects below it. */
  async listRevisions(path: string, isFolder: boolean): Promise<Map<string, Revision>> {
    const revisions = new Map<string, Revision>();
    // An object comes before all others that have its name as their prefix.
    const query = { prefix: path, ...(!isFolder && { limit: '1' }) };
    const pages = listPages<ListingRow>(this.session, this.path(path), [this.account, this.name], query);
    for await (const { rows } of pages) {
      for (const { name, hash: etag, last_modified: time } of rows)
        if (isFolder || name === path) revisions.set(name, { etag, modifiedAtMs: Date.parse(`${time.slice(0, 23)}Z`) });
      if (!isFolder) break;
    }
    return revisions;
  }

  /** Returns whether the user can list any object whose name has the prefix. */
  async hasObjects(prefix: string): Promise<boolean> {
    const query = { prefix, limit: '1', format: 'json' };
    const response = await this.expect('', { method: 'GET', query }, 200, 403, 404);
    const rows = response.status === 200 ? jsonOf(this.path(prefix), response) : [];
    if (!Array.isArray(rows)) throw unexpectedResponse(this.path(prefix));
    return rows.length > 0;
  }

  async stat(name: string): Promise<RemoteObject | 'missing' | 'forbidden'> {
    const response = await this.expect(name, { method: 'HEAD' }, 200, 403, 404);
    return response.status === 200 ? objectOf(name, response) : response.status === 404 ? 'missing' : 'forbidden';
  }

  /** Returns null if the object is longer than `maxBodyBytes`. */
  async get(name: string, maxBodyBytes: number): Promise<{ object: RemoteObject; content: Uint8Array } | null> {
    const response = await this.expect(name, { method: 'GET', maxBodyBytes }, 200);
    const { body: content } = response;
    return content && { object: objectOf(name, response, content.byteLength), content };
  }

  async put(name: string, body: Uint8Array, headers: Headers): Promise<void> {
    await this.expect(name, { method: 'PUT', body, headers }, 201);
  }

  /** Does nothing if the folder has this marker. Without the slash, S3 clients would take it for a file. */
  async putFolderMarker(name: string): Promise<void> {
    const headers = { 'content-type': FOLDER_TYPE, 'if-none-match': '*' };
    await this.expect(`${name}/`, { method: 'PUT', headers }, 201, 412);
  }

  /** Copies an object on the server. `If-None-Match: *` applies to the target, and `If-Match` to the source. */
  async copy(source: CopySource, name: string, headers: Headers = {}): Promise<void> {
    const { container, versionId, isMove } = source;
    const header = isMove ? 'x-move-from' : 'x-copy-from';
    const from = {
      [header]: `/${encodeURIComponent(container.name)}/${encodeURIComponent(source.name)}`,
      [`${header}-account`]: encodeURIComponent(ACCOUNT_PREFIX + container.account),
    };
    const request = { method: 'PUT', query: versionQuery(versionId), headers: { ...headers, ...from } } as const;
    const response = await this.send(name, request);
    const subject = phrase`${container.path(source.name)} to ${this.path(name)}`;
    if (isMove && response.isRetry && response.status === 404)
      throw new GatewayError('timeout', phrase`${subject}: a response was lost, and the source is gone now`, {
        hint: ['the move has probably succeeded', cliOnly('check with `archipelago objects ls`')],
      });
    expectStatus(subject, response, 201);
  }

  postMove(phase: 'check' | 'begin' | 'trash' | 'finish', fields: object): Promise<Response> {
    const [headers, body] = [{ 'content-type': 'application/json' }, utf8(JSON.stringify(fields))];
    return this.send('', { method: 'POST', query: { move: phase }, headers, body });
  }

  /** A missing object is no error, because the request may be a retry. */
  async delete(name: string, versionId?: string, headers: Headers = {}): Promise<void> {
    await this.expect(name, { method: 'DELETE', query: versionQuery(versionId), headers }, 204, 404);
  }

  /** Deletes the objects with one request, which only account admins may send. Returns the names that remain. */
  async deleteAll(names: readonly string[], headers: Headers = {}): Promise<readonly string[]> {
    const lines = names.map((name) => `/${encodeURIComponent(this.name)}/${encodeURIComponent(name)}`);
    const response = await this.session.send({
      method: 'POST',
      resource: [this.account],
      query: { 'bulk-delete': '', format: 'json' },
      headers,
      body: utf8(lines.join('\n')),
    });
    if (response.status === 403) return names;
    const subject = this.path();
    const errors = (jsonOf(subject, expectStatus(subject, response, 200)) as { Errors?: unknown } | null)?.Errors;
    if (!Array.isArray(errors)) throw unexpectedResponse(subject);
    const failed = new Set(errors.map((error) => error?.[0]));
    return names.filter((_, index) => failed.has(lines[index]));
  }

  /** Returns what a version is, without reading the segments of a large object. */
  async probe(name: string, versionId?: string): Promise<'object' | 'folder' | 'deleted' | 'missing' | 'forbidden'> {
    const query = { ...versionQuery(versionId), 'multipart-manifest': 'get' };
    const response = await this.expect(name, { method: 'HEAD', query }, 200, 403, 404);
    if (response.status === 200) return objectOf(name, response).isFolderMarker ? 'folder' : 'object';
    if (response.status === 403) return 'forbidden';
    return versionId !== undefined && headerOf(response, 'x-object-version-id') === versionId ? 'deleted' : 'missing';
  }

  async getVersioning(): Promise<'on' | 'suspended' | 'off'> {
    const response = await this.expect('', { method: 'HEAD' }, 200, 204);
    if (response.headers['x-listing-filtered'] === 'true')
      throw new GatewayError('forbidden', phrase`${this.path()}: only some of its paths are shared with you`);
    const flag = headerOf(response, 'x-versions-enabled');
    return flag === null ? 'off' : flag === 'True' ? 'on' : 'suspended';
  }

  async setVersioning(isEnabled: boolean): Promise<void> {
    await this.expect('', { method: 'POST', headers: { 'x-versions-enabled': String(isEnabled) } }, 204);
  }

  async getHashmap(name: string): Promise<{ object: RemoteObject; hashmap: Hashmap }> {
    const response = await this.expect(name, { method: 'GET', query: HASHMAP }, 200);
    const body = jsonOf(this.path(name), response) as Partial<Record<string, unknown>> | null;
    const { block_size: blockBytes, block_hash: algorithm, bytes, hashes } = body ?? {};
    const isValid = blockBytes === BLOCK_BYTES && algorithm === 'sha256' && typeof bytes === 'number';
    if (!isValid || !isHashList(hashes) || hashes.length !== countBlocks(bytes))
      throw unexpectedResponse(this.path(name));
    return { object: objectOf(name, response, bytes), hashmap: { bytes, hashes } };
  }

  /** Has the server read and verify the object. Returns false if the user may not ask for that. */
  async isDamaged(name: string): Promise<boolean> {
    const response = await this.expect(name, { method: 'GET', query: { ...HASHMAP, verify: '' } }, 200, 403);
    if (response.status === 403) return false;
    const intact = (jsonOf(this.path(name), response) as { intact?: unknown } | null)?.intact;
    if (typeof intact !== 'boolean') throw unexpectedResponse(this.path(name));
    return !intact;
  }

  /**
   * Creates the object and returns null, or returns the hashes of the blocks that the server lacks. With `verifies`,
   * the server also reads the blocks that it retains from the replaced object.
   */
  async putHashmap(
    name: string,
    { bytes, hashes }: Hashmap,
    headers: Headers,
    verifies: boolean,
  ): Promise<string[] | null> {
    const query = { ...HASHMAP, ...(verifies && { verify: '' }) };
    const body = utf8(JSON.stringify({ bytes, hashes }));
    // Interim responses keep the connection from timing out while the server verifies its blocks.
    const request = { method: 'PUT', query, body, headers: { ...headers, prefer: 'processing' } } as const;
    const put = () => this.expect(name, request, 201, 409);
    const response = await (body.byteLength > LARGE_HASHMAP_BYTES ? this.largeHashmaps.run(put) : put());
    if (response.status === 201) return null;
    const missing = jsonOf(this.path(name), response);
    if (!isHashList(missing)) throw unexpectedResponse(this.path(name));
    return missing;
  }

  /** Releases the posted blocks. */
  async abortUpload(name: string): Promise<void> {
    // After a failure, the blocks expire by themselves.
    await this.send(name, { method: 'DELETE', query: { hashmap: '' }, retries: 1 }).catch(() => undefined);
  }

  /** Returns the request that posts a block, without its body. */
  blockRequest(): StorageRequest {
    return {
      method: 'POST',
      resource: [this.session.account, this.name],
      query: { update: '', format: 'json' },
      headers: { 'content-type': 'application/octet-stream' },
    };
  }

  /** Stores a block that the hashmap of `name` lacks. The user's hashmaps can refer to it for a day. */
  async postBlock(name: string, body: Uint8Array, expectedHash: string): Promise<void> {
    const subject = this.path(name);
    const response = await this.session.send({ ...this.blockRequest(), body });
    const hashes = jsonOf(subject, expectStatus(subject, response, 202));
    if (!isHashList(hashes) || hashes[0] !== expectedHash)
      throw new GatewayError('corrupt', phrase`${subject}: a block was damaged on its way to the server`);
  }

  /** Reads and verifies one block of exactly this version of the object. */
  async getBlock(
    { name, bytes, etag }: RemoteObject,
    index: number,
    isIntact: (block: Uint8Array) => boolean,
  ): Promise<Uint8Array> {
    const [start, length] = [index * BLOCK_BYTES, blockLength(bytes, index)];
    const headers = { 'if-match': `"${etag}"`, range: `bytes=${start}-${start + length - 1}` };
    const { status, body } = await this.expect(name, { method: 'GET', headers, maxBodyBytes: length }, 206, 412);
    if (status === 412)
      throw new GatewayError('conflict', phrase`${this.path(name)} was replaced during its download`, {
        hint: [cliOnly('run the command again')],
      });
    if (body?.byteLength === length && isIntact(body)) return body;
    throw new GatewayError('corrupt', phrase`${this.path(name)}: the block at byte ${start} fails its SHA-256`, {
      hint: [
        cliOnly('run the command again'),
        cliOnly('if the error remains, ask the operator to run `archipelago scrub run`'),
      ],
    });
  }

  /** Returns the segments of a static large object, as `/CONTAINER/NAME`. */
  async getSegments(name: string): Promise<string[]> {
    const response = await this.expect(name, { method: 'GET', query: { 'multipart-manifest': 'get' } }, 200);
    const segments = jsonOf(this.path(name), response);
    if (!Array.isArray(segments)) throw unexpectedResponse(this.path(name));
    // A segment with inline data has no name.
    return segments.flatMap((segment) => (typeof segment?.name === 'string' ? [segment.name] : []));
  }

  private async expect(name: string, request: Omit<StorageRequest, 'resource'>, ...statuses: number[]) {
    return expectStatus(this.path(name), await this.send(name, request), ...statuses);
  }

  private send(name: string, request: Omit<StorageRequest, 'resource'>): Promise<Response> {
    return this.session.send({ ...request, resource: [this.account, this.name, ...(name === '' ? [] : [name])] });
  }
}

const versionQuery = (versionId?: string) => (versionId === undefined ? {} : { 'version-id': versionId });

function objectOf(name: string, response: Response, bytes = Number(response.headers['content-length'])): RemoteObject {
  return {
    name,
    bytes,
    etag: headerOf(response, 'etag')?.replaceAll('"', '') ?? '',
    merkleHash: headerOf(response, 'x-object-hash'),
    isFolderMarker: marksFolder(name, bytes, headerOf(response, 'content-type') ?? ''),
    headers: response.headers,
  };
}

export function marksFolder(name: string, bytes: number, contentType: string): boolean {
  return bytes === 0 && (name.endsWith('/') || FOLDER_TYPES.test(contentType));
}

function isHashList(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((each) => typeof each === 'string' && /^[0-9a-f]{64}$/.test(each));
}
