/** What the plan of an upgrade states about the write log. */
import { expect, it } from 'vitest';
import { parseConfig } from '../../../src/daemon/config.ts';
import { planWriteLog } from '../../../src/services/nodes/upgrade.ts';
import { selectLimit } from '../../../src/volume/write-log/budget.ts';

const CEPH = 'store = { kind = "rados", mapsPool = "fast" }';

const configWith = (...lines: string[]) =>
  parseConfig(
    [
      'name = "n1"',
      'clusterId = "00112233445566778899aabbccddeeff"',
      'listen = "/ip4/127.0.0.1/tcp/7001"',
      'dataListen = "/ip4/127.0.0.1/tcp/7002"',
      ...lines,
    ].join('\n'),
    '/etc/archipelago/n1/node.toml',
  );

it('names the pool, the space and the setting', () => {
  expect(planWriteLog(7, configWith(CEPH))).toEqual({
    writeLog: { pool: 'fast', maxBytesPerNode: 2 ** 30, disabledBy: 'volume.writeLogBytes = 0' },
  });
});

it('omits the write log in a directory store, and once it has started', () => {
  expect(planWriteLog(7, configWith('store = { kind = "file", directory = "store" }'))).toEqual({});
  expect(planWriteLog(8, configWith(CEPH))).toEqual({});
});

it("states the space beyond which a node's budget stops growing", () => {
  const config = configWith(CEPH, 'volume.writeLogBytes = "64M"');
  const { maxBytesPerNode } = planWriteLog(7, config).writeLog!;
  const writers = Array.from({ length: 16 }, () => ({ isWriting: true, heldBytes: 0 }));
  const limitAt = (slotBytes: number) => {
    const space = { slotBytes, slots: Infinity, blockBytes: Infinity, isErasureCoded: false };
    return selectLimit(config.volume.writeLogBytes, space, 1, writers);
  };
  // The logs take half of the free space.
  expect(limitAt(2 * maxBytesPerNode)).toBe(limitAt(Infinity));
  expect(limitAt(1.9 * maxBytesPerNode)).toBeLessThan(limitAt(Infinity));
});
