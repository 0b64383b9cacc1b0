/** Inputs that the fuzzer has found. */
import { expect, it } from 'vitest';
import { qcow2Snapshots } from '../../src/images/qcow2-snapshots.ts';
import { parseRbdOutput } from '../../src/images/rbd-output.ts';
import { parseRecord } from '../../src/images/rbd-record.ts';
import { imageIdentity, parseRbd } from '../../src/images/rbd-tool.ts';

it('refuses a qcow2 snapshot whose size is no safe integer', async () => {
  const file = Buffer.alloc(112).fill(0xff, 24, 32);
  file.writeUInt32BE(3, 4);
  file.writeUInt32BE(1, 60);
  file.writeUInt32BE(72, 68);
  const read = async (offset: number, length: number) => file.subarray(offset, offset + length);
  await expect(qcow2Snapshots({ sizeBytes: file.length, read }, 'a')).rejects.toThrow('a snapshot states a size');
});

it('ends a part of an RBD name at a colon after an escaped backslash', () => {
  expect(parseRbd(String.raw`rbd:vms/a\:b\\:id=me`)).toMatchObject({ image: 'a:b\\', options: ['id=me'] });
});

it.each([
  ['diff', ''],
  ['diff', '[{"offset":0}]'],
  ['status', '{"watchers":{}}'],
  ['lock ls', '{}'],
  ['info', 'a log line\n{"size":1,"objects":1}'],
] as const)('refuses the output of `rbd %s` %j', (command, output) => {
  expect(() => parseRbdOutput(command, output, 'rbd:vms/a')).toThrow(`\`rbd ${command}\` has printed unexpected`);
});

it('takes null in an export record as absent', () => {
  const info = { id: '1', size: 0, objects: 0 };
  expect(parseRecord(JSON.stringify({ image: imageIdentity(info), link: null, partial: null }), info)).toEqual({});
});
