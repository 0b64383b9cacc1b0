import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ArchipelagoError, AssertionFailure, type VolumeId } from '../../src/base/index.ts';
import { MAX_LABEL_VALUE_BYTES } from '../../src/base/names.ts';
import {
  decodeCommand,
  decodeResult,
  encodeCommand,
  encodeResult,
  MAX_COMMAND_BYTES,
  typeOfCommand,
} from '../../src/registry/codec.ts';
import type { Command } from '../../src/registry/commands.ts';
import { decodeEntry, encodeEntry, keyOf } from '../../src/registry/entries.ts';
import { LATEST_LEVEL } from '../../src/registry/levels.ts';
import { MAX_ADDRESSES, MAX_LABELS } from '../../src/registry/names.ts';
import { anyCommand } from './arbitrary.ts';
import { creation, epoch, generation, id, life, NOON, ownedDisk, RegistryHarness } from './harness.ts';

const versioned = (json: string, version = 1) => Buffer.concat([Buffer.of(version), Buffer.from(json)]);
const coded = (code: string, message = /./) =>
  expect.objectContaining({ code, message: expect.stringMatching(message) });

describe('commands', () => {
  it('have this exact encoding; any change needs a new format version', () => {
    const command: Command = { type: 'acquire', id: id(5), node: 'a', livenessEpoch: life(2), epoch: epoch(7) };
    expect(Buffer.from(encodeCommand(command)).toString('latin1')).toBe(
      '\u0001{"type":"acquire","id":5,"node":"a","livenessEpoch":2,"epoch":7}',
    );
    expect(Buffer.from(encodeCommand(creation('disk', { labels: { a: 'b' } }))).toString('latin1')).toBe(
      `\u0001{"type":"create","name":"disk","sizeBytes":1073741824,"blockSizeBytes":4194304,"labels":{"a":"b"},"importer":null,"createdAt":"${NOON}"}`,
    );
  });

  it('round-trip regardless of key order', () => {
    fc.assert(
      fc.property(anyCommand, (command) => {
        const bytes = encodeCommand(command);
        expect(decodeCommand(bytes)).toEqual(command);
        expect(typeOfCommand(bytes)).toBe(command.type);
        const reversed = Object.fromEntries(Object.entries(command).reverse()) as unknown as Command;
        expect(encodeCommand(reversed)).toEqual(bytes);
      }),
      { numRuns: 500 },
    );
  });

  it('are not encoded if they could not be decoded', () => {
    const bad: unknown[] = [
      creation('disk', { sizeBytes: Number.NaN }),
      creation('disk', { sizeBytes: Number.POSITIVE_INFINITY }),
      { ...creation('disk'), more: 1 },
      { type: 'remove', id: id(1) },
      { type: 'remove', id: id(1.5), epoch: epoch(1) },
      { type: 'remove', id: id(-1), epoch: epoch(1) },
      { type: 'remove', id: id(2 ** 53), epoch: epoch(1) },
      { type: 'remove', id: '1', epoch: epoch(1) },
      { type: 'unknown' },
      null,
    ];
    for (const command of bad)
      expect(() => encodeCommand(command as Command)).toThrow(coded('invalid-argument', /^malformed command: /));
    expect(() => encodeCommand(creation('x'.repeat(MAX_COMMAND_BYTES)))).toThrow(coded('invalid-argument', /too long/));
  });

  it('fit the size limit with the largest valid arguments', () => {
    // Quotes and backslashes take two bytes in JSON.
    const value = '"'.repeat(MAX_LABEL_VALUE_BYTES);
    const labels = Object.fromEntries(Array.from({ length: MAX_LABELS }, (_, i) => [`${i}`.padStart(63, 'k'), value]));
    new RegistryHarness().do(creation('\\'.repeat(255), { labels }));
    const addresses = Array.from({ length: MAX_ADDRESSES }, () => `/${'"'.repeat(254)}`);
    const start = {
      type: 'startNode',
      name: 'a',
      peerId: 'p',
      controlAddresses: addresses,
      dataAddresses: addresses,
      version: '1',
    } as const;
    new RegistryHarness().do(start);
    // Replacing all labels lists the maximum number of keys twice: removed and added.
    const harness = new RegistryHarness();
    harness.create('disk', { labels });
    const gone = Object.fromEntries(Object.keys(labels).map((key) => [key, null]));
    const fresh = Object.fromEntries(Object.entries(labels).map(([key, text]) => [`x${key.slice(1)}`, text]));
    harness.do({ type: 'label', id: id(1), labels: { ...gone, ...fresh } });
  });

  const broken: [string, string, Uint8Array][] = [
    ['nothing', 'corrupt', Buffer.of()],
    ['version 0', 'corrupt', versioned('{}', 0)],
    ['a newer version', 'unsupported-version', versioned('{"type":"release","id":1,"epoch":1}', LATEST_LEVEL + 1)],
    ['a version that is not its own', 'corrupt', versioned('{"type":"release","id":1,"epoch":1}', 2)],
    ['half of it', 'corrupt', versioned('{"type":"release","id":1,"ep')],
    ['something behind it', 'corrupt', versioned('{"type":"release","id":1,"epoch":1}}')],
    ['a byte order mark', 'corrupt', versioned('\ufeff{"type":"release","id":1,"epoch":1}')],
    ['bytes that are no UTF-8', 'corrupt', Buffer.of(1, 0x22, 0xff, 0x22)],
    ['an unknown field', 'corrupt', versioned('{"type":"release","id":1,"epoch":1,"force":true}')],
    ['a missing field', 'corrupt', versioned('{"type":"release","id":1}')],
    ['a number that memory cannot hold', 'corrupt', versioned('{"type":"release","id":1,"epoch":9007199254740993}')],
    ['an infinite number', 'corrupt', versioned('{"type":"clearZeroFrom","id":1,"epoch":1,"zeroFromBytes":1e999}')],
    ['too many bytes', 'corrupt', versioned(`{"type":"release","id":1,"epoch":1}${' '.repeat(MAX_COMMAND_BYTES)}`)],
  ];
  it.each(broken)('decoding %s: %s', (_, code, bytes) => expect(() => decodeCommand(bytes)).toThrow(coded(code)));

  it('that decode always get a result from the registry', () => {
    // The rules, not the codec, reject an invalid value of the right type, so the node keeps applying the log.
    for (const sizeBytes of [-1, 0.5, 1e300])
      new RegistryHarness().refuse(creation('disk', { sizeBytes }), 'invalid-argument');
    new RegistryHarness().refuse(creation('\ud800'), 'invalid-argument');
  });
});

describe('results', () => {
  const harness = ownedDisk();
  const record = harness.volume(id(1));

  it('round-trip', () => {
    expect(decodeResult('rename', encodeResult('rename', { ok: record }, 1))).toEqual({ ok: record });
    const acquired = { ok: { record, generation: generation(4), clean: false } };
    expect(decodeResult('acquire', encodeResult('acquire', acquired, 1))).toEqual(acquired);
    expect(decodeResult('reserveGeneration', encodeResult('reserveGeneration', { ok: generation(4) }, 1))).toEqual({
      ok: 4,
    });
    const refused = { error: new ArchipelagoError('stale-epoch', 'too late', { hint: 'again' }).toBody() };
    expect(decodeResult('startNode', encodeResult('startNode', refused, 1))).toEqual(refused);
  });

  it('are rejected if malformed or of another command', () => {
    const bytes = encodeResult('rename', { ok: record }, 1);
    expect(() => decodeResult('acquire', bytes)).toThrow(coded('corrupt', /result of acquire/));
    expect(() => decodeResult('reserveGeneration', bytes)).toThrow(coded('corrupt'));
    expect(() => decodeResult('rename', versioned('{}'))).toThrow(coded('corrupt'));
    expect(() => decodeResult('rename', versioned('{}', LATEST_LEVEL + 1))).toThrow(coded('unsupported-version'));
  });

  it('with the error code of a newer program read as internal', () => {
    const bytes = versioned('{"error":{"code":"too-novel","message":"m","hint":null}}');
    expect(decodeResult('rename', bytes)).toEqual({ error: { code: 'internal', message: 'm', hint: null } });
  });
});

describe('stored entries', () => {
  it('have keys that sort volumes by id', () => {
    const record = ownedDisk().volume(id(1));
    const keyOfVolume = (value: number) => keyOf('volume', { record: { ...record, id: id(value) }, acquired: null });
    expect(keyOfVolume(10)).toBe('v/000000000000000a');
    const keys = [1, 2, 15, 16, 255, 2 ** 32, 2 ** 53 - 1].map(keyOfVolume);
    expect(keys.toSorted()).toEqual(keys);
  });

  it('round-trip with a canonical key order', () => {
    const harness = ownedDisk();
    const volume = { acquired: { clean: true, generation: generation(1) }, record: harness.volume(id(1)) };
    const bytes = encodeEntry('volume', volume, 1);
    const key = keyOf('volume', volume);
    expect(decodeEntry(key, bytes)).toEqual({ kind: 'volume', value: volume });
    expect(bytes).toEqual(harness.stored.get(key));
    expect(encodeEntry('counters', { nextGeneration: generation(4), nextVolumeId: id(3) }, 1)).toEqual(
      harness.stored.get('c'),
    );
  });

  it('are validated before they are written', () => {
    expect(() =>
      encodeEntry('counters', { nextVolumeId: Number.NaN as VolumeId, nextGeneration: generation(1) }, 1),
    ).toThrow(AssertionFailure);
  });
});
