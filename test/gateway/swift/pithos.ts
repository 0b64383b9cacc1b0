/** A Pithos client for tests: it describes content by block hashes, and posts the blocks that the server lacks. */
import { createHash, createHmac } from 'node:crypto';
import { type ObjectName, storeCall } from '../../../src/blocker/index.ts';
import type { Swift } from '../../../src/gateway/swift/swift.ts';
import type { UserRecord } from '../../../src/objects/auth/authentication.ts';
import { TestClock } from '../../objects/support.ts';
import { type RequestHeaders, send } from './client.ts';
import { Users } from './users.ts';
import { newWorld, type WorldParts } from './world.ts';

export const BLOCK = 4 << 20;

export function hashOf(block: Uint8Array): string {
  const end = block.findLastIndex((byte) => byte !== 0) + 1;
  return createHash('sha256').update(block.subarray(0, end)).digest('hex');
}

export const blocksOf = (content: Buffer): Buffer[] =>
  Array.from({ length: Math.ceil(content.byteLength / BLOCK) }, (_, at) =>
    content.subarray(at * BLOCK, (at + 1) * BLOCK),
  );

export const hashmapOf = (content: Buffer) => ({ bytes: content.byteLength, hashes: blocksOf(content).map(hashOf) });

function pithosClient(swift: Swift, token: string | undefined) {
  const request = (method: string, path: string, headers: RequestHeaders = {}, body?: string | Uint8Array) =>
    send(
      swift,
      { method, path, headers, ...(body !== undefined && { body }) },
      token === undefined ? {} : { 'x-auth-token': token },
    );
  /** Returns the missing hashes of a 409, and otherwise the status. */
  const putHashmap = async (path: string, hashmap: object, headers: RequestHeaders = {}) => {
    const { status, body } = await request('PUT', `${path}?hashmap&format=json`, headers, JSON.stringify(hashmap));
    return status === 409 ? (JSON.parse(body.toString()) as string[]) : status;
  };
  const post = (blocks: Uint8Array, container = 'demo/any') =>
    request('POST', `${container}?update&format=json`, { 'content-type': 'application/octet-stream' }, blocks);
  /** Like kamaki, it does not recover from a second 409. */
  const upload = async (path: string, content: Buffer, headers: RequestHeaders = {}) => {
    const hashmap = hashmapOf(content);
    const missing = await putHashmap(path, hashmap, headers);
    if (typeof missing === 'number') return missing;
    for (const hash of missing) await post(blocksOf(content)[hashmap.hashes.indexOf(hash)]!);
    return putHashmap(path, hashmap, headers);
  };
  const read = async (path: string) => String((await request('GET', path)).body);
  return { token, request, read, putHashmap, post, upload };
}

/** The accounts `demo` and `other`, each with a container `box`. carl is a member of `demo`. */
export async function newPithos(parts: Partial<WorldParts> = {}) {
  const clock = new TestClock();
  const users = new Users(clock);
  const world = newWorld(clock, { authentication: users.authentication, ...parts });
  const { swift, table, objects, blockStore } = world;
  const signIn = async (user: string, role: UserRecord['role']) =>
    pithosClient(swift, (await users.add(user, role))['x-auth-token']);
  const [anna, bob] = [await signIn('demo:anna', 'owner'), await signIn('other:bob', 'owner')];
  await anna.request('PUT', 'demo/box');
  await bob.request('PUT', 'other/box');
  /** The blocks that garbage collection would keep. */
  const blocks = (): ObjectName[] => {
    const names = table.entries
      .flatMap((entry) => entry.blocks)
      .flatMap(({ generation, first, count }) =>
        Array.from({ length: count }, (_, place) => ({ generation, index: first + place })),
      );
    return [...new Map(names.map((name) => [`${name.generation}/${name.index}`, name])).values()];
  };
  return {
    ...world,
    clock,
    signIn,
    anna,
    bob,
    carl: await signIn('demo:carl', 'member'),
    dora: await signIn('demo:dora', 'owner'),
    anonymous: pithosClient(swift, undefined),
    blockCount: () => blocks().length,
    /** Returns the number of index entries of one kind. */
    count: (letter: string) => table.entries.filter(({ key }) => key[0] === letter.charCodeAt(0)).length,
    async collectNow() {
      clock.advance(1);
      await objects.tombstones.releaseData(clock.nowMs());
      await objects.lists.dismantleUnheld();
      await objects.posted.dropTaken();
    },
    async damageBlocks(kind: 'flipped' | 'lost') {
      for (const name of blocks()) {
        const bytes = Buffer.alloc(64 << 10);
        await storeCall((waiter) => blockStore.immutableObject(name.generation, name.index).read(0, bytes, waiter));
        await blockStore.remove('object', [name]);
        bytes[3]! ^= 1;
        if (kind === 'flipped') await blockStore.writeBlock(name.generation, name.index, bytes);
      }
    },
    /** Returns a temporary URL for a PUT to an object of `demo`. */
    async signedPut(path: string) {
      await anna.request('POST', 'demo', { 'x-account-meta-temp-url-key': 'key' });
      const expires = 9_999_999_999;
      const signature = createHmac('sha256', 'key').update(`PUT\n${expires}\n/v1/AUTH_${path}`).digest('hex');
      return `${path}?temp_url_sig=${signature}&temp_url_expires=${expires}`;
    },
  };
}
