/** Multipart uploads through the object core, next to a Swift client. */
import { createHash } from 'node:crypto';
import * as core from '../../../src/objects/index.ts';
import { keyOf, MIB, type StoreFixture } from '../scrub/store.ts';

const ANNA: core.Identity = { account: 'demo', user: 'anna', keyId: '', isOperator: false, isMember: false };
const CREDENTIALS = { token: undefined, isSignedWith: null, referer: undefined };
const METADATA = { headers: { 'x-object-meta-colour': 'blue' }, contentType: 'text/plain', deleteAt: null };

export const md5 = (bytes: Uint8Array): string => createHash('md5').update(bytes).digest('hex');

/** Returns content in which each MiB is distinct, and cheap to hash and to store. */
export function content(bytes: number, text: string): Buffer {
  const result = Buffer.alloc(bytes);
  for (let at = 0; at < bytes; at += MIB) result.write(`${text} ${at}`, at);
  return result;
}

/** Returns the reason of a refusal, or 'done'. */
export const outcomeOf = (request: Promise<unknown>): Promise<string> =>
  request.then(
    () => 'done',
    (error: unknown) => (error instanceof core.ObjectError ? error.reason : String(error)),
  );

export class Upload {
  readonly store: StoreFixture;
  readonly key: core.ObjectKey;
  readonly id: string;
  /** The last part with each number. */
  readonly parts = new Map<number, string>();

  constructor(store: StoreFixture, key: core.ObjectKey, id: string) {
    [this.store, this.key, this.id] = [store, key, id];
  }

  static async create(store: StoreFixture, name: string, bodies: readonly Buffer[] = []): Promise<Upload> {
    const key = keyOf(name);
    const upload = new Upload(store, key, await core.createUpload(await open(store, key), { metadata: METADATA }));
    for (const [place, body] of bodies.entries()) await upload.put(place + 1, body);
    return upload;
  }

  async open() {
    return core.openUpload(await open(this.store, this.key), this.id);
  }

  async put(number: number, bytes: Buffer, length: number | null = bytes.length): Promise<void> {
    async function* body() {
      yield bytes;
    }
    const part = { number, body: body(), length, md5: undefined, checksum: () => undefined };
    this.parts.set(number, (await core.putPart(await this.open(), part)).etag);
  }

  async copy(number: number, name: string, range?: core.ByteRange, version?: core.VersionId): Promise<void> {
    const copy = { number, from: keyOf(name), version, range, conditions: {} };
    this.parts.set(number, (await core.copyPart(await this.open(), copy)).etag);
  }

  async complete(conditions: core.Conditions = {}, numbers = [...this.parts.keys()]) {
    const parts = numbers.map((number) => ({ number, etag: this.parts.get(number)! }));
    return core.completeUpload(await open(this.store, this.key), this.id, {
      parts,
      conditions,
      review: () => undefined,
    });
  }

  async abort(): Promise<void> {
    return core.abortUpload(await open(this.store, this.key), this.id);
  }
}

async function open({ world }: StoreFixture, resource: core.ObjectKey): Promise<core.ObjectContext> {
  const request = { action: 'write', resource, mayDefer: false } as const;
  return { ...(await core.openRequest(world.core, CREDENTIALS, ANNA, request)), resource };
}

/** Lets time pass, and runs the index owner's maintenance. */
export async function maintain({ clock, index }: StoreFixture, ms: number): Promise<void> {
  clock.advance(ms);
  while (await index.sweep(2, clock.nowMs()));
}

/** Runs `interfere` once, just before the next call of this name reaches the index. */
export function beforeCall(
  { index }: StoreFixture,
  name: 'commit' | 'partContents' | 'commitPart',
  interfere: () => Promise<unknown>,
) {
  const call = index[name].bind(index) as (request: never) => Promise<unknown>;
  const intercepted = async (request: never) => {
    Object.assign(index, { [name]: call });
    await interfere();
    return call(request);
  };
  Object.assign(index, { [name]: intercepted });
}
