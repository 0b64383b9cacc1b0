import { expect, it } from 'vitest';
import type { TableEntry } from '../../../src/mapper/index.ts';
import { UnscannedWrites } from '../../../src/objects/index/unscanned-writes.ts';

const entriesOf = (...keys: string[]): TableEntry[] =>
  keys.map((key) => ({ key: Buffer.from(key), value: new Uint8Array(), blocks: [] }));

it('a watch has the matching writes that were in flight at its start, and those until its end', () => {
  const writes = new UnscannedWrites();
  const durable = entriesOf('a/durable');
  writes.add(durable);
  writes.add(entriesOf('a/in-flight', 'b/in-flight'));
  writes.settle(durable);
  const matches = ({ key }: TableEntry) => !String(key).endsWith('/');
  const watch = writes.watch({ prefix: Buffer.from('a/'), removed: Buffer.from('a/own'), matches });
  writes.add(entriesOf('a', 'a/marker/', 'a/during'));
  writes.unwatch(watch);
  writes.add(entriesOf('a/after'));
  expect(watch.keys.map(String)).toEqual(['a/in-flight', 'a/during']);
});
