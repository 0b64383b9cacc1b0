/** The backup file format: it round-trips, and invalid files are rejected. */
import { gunzipSync, gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { Prng } from '../../../src/base/index.ts';
import { decodeBackup, decodeOrigin } from '../../../src/recovery/registry-backup/format.ts';
import { packBackup } from '../../../src/recovery/registry-backup/full-backup.ts';
import { Registry } from '../../../src/registry/index.ts';
import { hashOf, RegistryHarness } from '../../registry/harness.ts';

const ORIGIN = { clusterId: 'c'.repeat(32), incarnation: 0, index: 7, term: 2, savedAt: '2026-01-31T12:00:00.000Z' };

async function backup(): Promise<{ harness: RegistryHarness; bytes: Buffer }> {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.create('ä\u2028"\\', { labels: { 2: 'two', 10: '', a: '𝄞' } });
  for (let count = 0; count < 200; count++) harness.create(`v${count}`);
  harness.do({ type: 'invite', invitation: { id: 'i', secretHash: hashOf('secret'), expiresAtMs: 2 }, nowMs: 1 });
  return { harness, bytes: await packBackup(ORIGIN, harness.registry.entries()) };
}

it('contains the whole registry except invitations', async () => {
  const { harness, bytes } = await backup();
  const { origin, entries } = decodeBackup(bytes, 'it');
  expect(origin).toEqual(ORIGIN);
  const registry = new Registry();
  registry.load(entries);
  expect([...registry.volumes()]).toEqual([...harness.registry.volumes()]);
  expect(registry.nodes()).toEqual(harness.registry.nodes());
  expect(gunzipSync(bytes).toString()).not.toContain(hashOf('secret'));
});

it('has its origin in its first kilobytes', () => {
  const prng = new Prng(1);
  const filler = Array.from({ length: 10_000 }, () => prng.below(1e9)).join('\n');
  const bytes = gzipSync(`${JSON.stringify(ORIGIN)}\n${filler}`);
  expect(decodeOrigin(bytes.subarray(0, bytes.length / 2), 'it')).toEqual(ORIGIN);
  expect(() => decodeOrigin(gzipSync(filler), 'it')).toThrow('its header is invalid');
});

it('is rejected if it is damaged, truncated or of a newer version', async () => {
  const { bytes } = await backup();
  const chance = new Prng(1);
  for (let attempt = 0; attempt < 100; attempt++) {
    const damaged = Buffer.from(bytes);
    const at = 10 + chance.below(bytes.length - 10);
    damaged[at] = damaged[at]! ^ (1 << chance.below(8));
    expect(() => decodeBackup(damaged, 'it'), `byte ${at}`).toThrow(/it is damaged or is not a registry backup/);
  }
  const text = gunzipSync(bytes).toString();
  const lines = text.split('\n');
  const changed = (content: string) => () => decodeBackup(gzipSync(content), 'it');
  expect(changed(text.replace('v17"', 'v71"'))).toThrow('its checksum is wrong');
  expect(changed(lines.slice(0, -2).join('\n'))).toThrow('it is truncated');
  expect(changed(text.replace('"version":1', '"version":2'))).toThrow(
    'it has version 2; this program supports version 1',
  );
  for (const content of ['', 'no JSON\n', '{}\n', '[]\n{}\n'])
    expect(changed(content)).toThrow(/damaged or is not a registry backup/);
  expect(() => decodeBackup(Buffer.from('a disk image'), 'it')).toThrow('it cannot be decompressed');
  expect(() => decodeBackup(Buffer.alloc(0), 'it')).toThrow('it is empty');
});
