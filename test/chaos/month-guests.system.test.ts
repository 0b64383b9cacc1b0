/** The checkers of the month's guests, against an export in memory that misbehaves. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Content } from '../../chaos/process/lifecycle/content.ts';
import type { FaultKind } from '../../chaos/process/month/faults/kinds.ts';
import { Disk, recordStates, WHOLE_DISK } from '../../chaos/process/month/guests/disk.ts';
import { ArchipelagoError, type ErrorCode, Prng } from '../../src/base/index.ts';
import { NbdClient } from '../../src/nbd/client.ts';

vi.mock('../../chaos/process/wait.ts', () => ({ sleep: async () => undefined }));
afterEach(() => void vi.restoreAllMocks());

const page = (number: number) => ({ offset: number * 4096, length: 4096 });

function setUp(kind?: FaultKind, nodes: string[] = []) {
  const bytes = new Uint8Array(WHOLE_DISK.length);
  const client = {
    read: vi.fn(async (offset: number, length: number) => bytes.slice(offset, offset + length)),
    write: vi.fn(async (offset: number, data: Uint8Array) => bytes.set(data, offset)),
    trim: async () => undefined,
    zero: async () => undefined,
    close: async () => undefined,
  };
  vi.spyOn(NbdClient, 'connect').mockResolvedValue(client as unknown as NbdClient);
  const violations: string[] = [];
  let counter = 0;
  const context = {
    cluster: { uri: () => '' },
    faults: { since: () => (kind ? [{ kind, nodes, endMs: Infinity }] : []) },
    signal: new AbortController().signal,
    maxLatencyMs: 0,
    count: () => ++counter,
    violation: (checker: string) => void violations.push(checker),
  };
  const disk = new Disk(context, new Prng(1), 'disk', 'n2', new Content(bytes.length));
  return { bytes, client, disk, violations };
}

describe('a guest of the month', () => {
  it('reports a lost write', async () => {
    const { client, disk, violations } = setUp();
    client.write.mockResolvedValueOnce();
    await disk.fill(page(1));
    await disk.verify();
    expect(violations).toEqual(['content']);
  });

  it.each<['trim' | 'zero', FaultKind | undefined, string[]]>([
    ['trim', 'full-store', []],
    ['trim', 'host', ['content']],
    ['trim', undefined, ['content']],
    ['zero', 'full-store', ['content']],
  ])('reads old data after a %s, and with the fault %s reports %j', async (verb, kind, expected) => {
    const { disk, violations } = setUp(kind);
    await disk.fill(page(1));
    await disk.fill(page(1), verb);
    await disk.verify();
    expect(violations).toEqual(expected);
  });

  it.each<['read' | 'write', ErrorCode, FaultKind | undefined, string[], string[]]>([
    ['write', 'no-space', 'full-store', [], []],
    ['write', 'no-space', undefined, [], ['io']],
    ['read', 'no-space', 'full-store', [], ['io']],
    ['write', 'io-error', 'full-store', [], ['io']],
    ['write', 'io-error', 'host', ['n2'], ['io']],
    ['write', 'unavailable', 'host', ['n2'], []],
    ['write', 'unavailable', 'host', ['n3'], ['io']],
    ['read', 'unavailable', 'quorum', ['n2'], ['io']],
  ])('repeats a %s after %s, and with the fault %s %j reports %j', async (verb, code, kind, nodes, expected) => {
    const { client, disk, violations } = setUp(kind, nodes);
    client[verb].mockRejectedValueOnce(new ArchipelagoError(code, 'injected'));
    await disk.fill(page(1));
    await disk.verify();
    expect(violations).toEqual(expected);
  });

  it.each([
    ['the start of the backup', [0], true],
    ['its middle', [0, 1], true],
    ['its end', [0, 1, 2], true],
    ['an earlier time', [], false],
    ['a later time', [0, 1, 2, 3], false],
    ['no single instant', [0, 2], false],
  ])('judges a copy from %s', async (_, pages: number[], isRight) => {
    const { bytes, disk, violations } = setUp();
    await disk.fill(page(0));
    const { states } = await recordStates([disk], () => Promise.all([disk.fill(page(1)), disk.fill(page(2))]));
    await disk.fill(page(3));
    for (const lost of [0, 1, 2, 3]) if (!pages.includes(lost)) bytes.fill(0, page(lost).offset, page(lost + 1).offset);
    await disk.verifyCopy('', states.get(disk)!);
    expect(violations).toEqual(isRight ? [] : ['content']);
  });
});
