/** A Pithos client for tests: it describes content by block hashes, and posts the blocks that the server lacks. */
import { createHash } from 'node:crypto';
import type { Swift } from '../../../src/gateway/swift/swift.ts';
import { type RequestHeaders, send } from './client.ts';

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

export function pithosClient(swift: Swift, token: string) {
  const request = (method: string, path: string, headers: RequestHeaders = {}, body?: string | Uint8Array) =>
    send(swift, { method, path, headers, ...(body !== undefined && { body }) }, { 'x-auth-token': token });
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
  return { request, putHashmap, post, upload };
}
