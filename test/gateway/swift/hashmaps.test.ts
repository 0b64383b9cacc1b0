import { beforeAll, expect, test } from 'vitest';
import { BLOCK, hashmapOf, pithosClient } from './pithos.ts';
import { newWorld, signedIn } from './world.ts';

let tokens: Record<string, string>;
beforeAll(async () => {
  tokens = await signedIn();
});

test('an object that was uploaded by its hashmap has that hashmap and the content', async () => {
  const anna = pithosClient(newWorld().swift, tokens.anna!);
  await anna.request('PUT', 'demo/c');
  const content = Buffer.concat([Buffer.alloc(BLOCK, 'a'), Buffer.alloc(BLOCK), Buffer.from('tail\0\0')]);
  expect(await anna.upload('demo/c/o', content)).toBe(201);
  expect((await anna.request('GET', 'demo/c/o')).body.equals(content)).toBe(true);
  const { body } = await anna.request('GET', 'demo/c/o?hashmap&format=json');
  expect(JSON.parse(body.toString())).toEqual({ block_size: BLOCK, block_hash: 'sha256', ...hashmapOf(content) });
});
