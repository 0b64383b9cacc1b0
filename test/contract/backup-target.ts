/** What backups require of a target. */
import { expect } from 'vitest';
import { listNames } from '../../src/backup/target/format.ts';
import type { Target } from '../../src/backup/target/target.ts';
import { EMPTY } from '../../src/base/index.ts';

export async function expectTargetContract(target: Target): Promise<void> {
  expect(await target.identity.read()).toBeNull();
  expect(await target.identity.initialize()).toBe(await target.identity.initialize());
  await target.write('chunks/ab/one', Buffer.from('first'));
  await target.write('chunks/ab/one', Buffer.from('second'));
  await target.write('chunks/abc/empty', EMPTY);
  await target.sync('chunks/ab');
  expect(String(await target.read('chunks/ab/one', 100))).toBe('second');
  expect(String(await target.read('chunks/ab/one', 3))).toBe('sec');
  expect(await target.read('chunks/abc/empty', 3)).toHaveLength(0);
  expect(await listNames(target, 'chunks')).toEqual(['ab/one', 'abc/empty']);
  expect(await listNames(target, 'chunks/ab')).toEqual(['one']);
  expect(await listNames(target, 'chunks/cd')).toEqual([]);
  const listed: unknown[] = [];
  for (const prefix of ['on', 'ne'])
    for await (const { key, stat } of target.list('chunks/ab', prefix)) listed.push({ key, ...(await stat()) });
  const sizeBytes = target.storedSize('second'.length);
  expect(listed).toMatchObject([{ key: 'chunks/ab/one', sizeBytes }]);
  expect(await target.stat('chunks/ab/one')).toMatchObject({ sizeBytes });
  expect(await target.stat('chunks/ab/on')).toBeNull();
  for (const key of ['ab/one', 'ab/one', 'abc/empty']) await target.remove(`chunks/${key}`);
  expect(await target.read('chunks/ab/one', 100)).toBeNull();
  expect(await listNames(target, 'chunks')).toEqual([]);
}
