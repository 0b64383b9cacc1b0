/** The states, change lists and identities of backing chains, without a cluster. */
import { closeSync, openSync, readSync, statSync, truncateSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Prng } from '../../src/base/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { openFileSteps } from '../../src/images/history/file-history.ts';
import type { PassRequest, SourcePass, SourceState } from '../../src/images/history/source.ts';
import { type ByteRange, mergeRanges, totalBytesOf } from '../../src/images/ranges.ts';
import { temporaryDirectory } from '../e2e/support/clients.ts';
import { run } from '../e2e/support/processes.ts';
import { buildRandomChain, CHAIN_CASES, ImageChain } from '../support/image-chain.ts';
import { SEED } from '../support/seed.ts';
import { requireTools } from '../support/tools.ts';

const MIB = 1024 ** 2;
/** No chain has data between these two offsets. */
const [DATA_BYTES, LAST_MIB] = [24 * MIB, 1023 * MIB];

const newChain = () => new ImageChain(temporaryDirectory());

function open({ top, directory }: Pick<ImageChain, 'top' | 'directory'>, request: Partial<PassRequest> = {}) {
  return openFileSteps({
    ...{ source: top, format: null, allowBacking: directory, hasHistory: true, isWarm: false, wasWarm: false },
    ...{ clock: systemClock, signal: new AbortController().signal, ...request },
  });
}

async function begin(chain: ImageChain, request?: Partial<PassRequest>) {
  const steps = (await open(chain, request))!;
  onTestFinished(() => steps.close());
  return { ...(await steps.begin('00000000')), close: steps.close };
}

const statesOf = ({ history, current }: SourcePass) => [...history, current];

/** Returns the first DATA_BYTES of a raw file, padded with zeros. */
function contentOf(path: string, offset = 0, length = DATA_BYTES): Buffer {
  const [content, file] = [Buffer.alloc(length), openSync(path, 'r')];
  readSync(file, content, 0, length, offset);
  closeSync(file);
  return content;
}

async function expectContent(state: SourceState, path: string): Promise<void> {
  expect(state.sizeBytes, state.what).toBe(statSync(path).size);
  const { source, verify, close } = await state.open();
  for (const offset of [0, LAST_MIB].filter((offset) => offset < state.sizeBytes)) {
    const length = Math.min(DATA_BYTES, state.sizeBytes - offset);
    expect(contentOf(path, offset, length).equals(await source.read(offset, length)), state.what).toBe(true);
  }
  await verify();
  await close();
}

function isEqualOutside(ranges: readonly ByteRange[], from: Buffer, to: Buffer): boolean {
  const patched = Buffer.from(from);
  for (const { offset, length } of mergeRanges(ranges, DATA_BYTES)) to.copy(patched, offset, offset, offset + length);
  return patched.equals(to);
}

async function expectAllStatesAndChanges(chain: ImageChain): Promise<void> {
  const paths = [...chain.frozen.values(), await chain.copy()];
  const contents = paths.map((path) => contentOf(path));
  const pass = await begin(chain);
  const states = statesOf(pass);
  expect(pass.history.map(({ name }) => name)).toEqual([...chain.frozen.keys()]);
  for (const [index, state] of states.entries()) {
    await expectContent(state, paths[index]!);
    expect(isEqualOutside(await state.allocated(), Buffer.alloc(DATA_BYTES), contents[index]!), state.what).toBe(true);
  }
  for (const [index, state] of states.entries()) {
    for (const [otherIndex, other] of states.entries()) {
      const { ranges } = (await state.changesFrom(other.identity))!;
      expect(isEqualOutside(ranges, contents[otherIndex]!, contents[index]!), `${other.what} to ${state.what}`).toBe(
        true,
      );
    }
  }
}

async function threeLayers(): Promise<ImageChain> {
  const chain = newChain();
  for (const [index, name] of ['base', 'middle', 'top'].entries()) {
    await chain.add(`${name}.qcow2`, '8M');
    await chain.io(`write -P ${index + 1} ${index}M 1M`);
  }
  return chain;
}

async function identitiesOf(chain: ImageChain): Promise<string[]> {
  const pass = await begin(chain);
  await pass.close();
  return statesOf(pass).map(({ identity }) => identity);
}

function overwriteLastByte(path: string): void {
  const file = openSync(path, 'r+');
  writeSync(file, Buffer.of(99), 0, 1, statSync(path).size - 1);
  closeSync(file);
}

requireTools(['qemu-img'])('a backing chain as a source of steps', () => {
  it.each(Object.keys(CHAIN_CASES))('has the right states and changes with %s', async (name) => {
    const chain = newChain();
    await CHAIN_CASES[name]!(chain);
    await expectAllStatesAndChanges(chain);
  });

  it.each([0, 1, 2, 3, 4, 5])('has the right states and changes in the random chain %i', async (index) => {
    const chain = newChain();
    await buildRandomChain(chain, new Prng(SEED * 100 + index));
    await expectAllStatesAndChanges(chain);
  });

  it('lists only the data that a trim of the whole disk hides', async () => {
    const chain = newChain();
    await chain.add('base.qcow2', '2000M');
    await chain.io('write -P 1 500M 1M');
    await chain.add('top.qcow2', '2000M');
    await chain.io('discard 0 2000M');
    const { history, current } = await begin(chain);
    expect(totalBytesOf((await current.changesFrom(history[0]!.identity))!.ranges)).toBe(MIB);
  });

  it('changes the identities from a changed layer upwards, except those of its internal snapshots', async () => {
    const chain = await threeLayers();
    await chain.snapshot('kept');
    const isKept = async (change: () => unknown) => {
      const before = await identitiesOf(chain);
      await change();
      return (await identitiesOf(chain)).map((identity, index) => identity === before[index]);
    };
    expect(await isKept(() => chain.io('write 0 4k'))).toEqual([true, true, true, false]);
    const middle = join(chain.directory, 'middle.qcow2');
    expect(await isKept(() => overwriteLastByte(middle))).toEqual([true, false, false, false]);
    const recreate = async () => {
      await run('qemu-img', ['snapshot', '-d', 'kept', chain.top]);
      await chain.snapshot('kept');
    };
    expect(await isKept(recreate)).toEqual([true, true, false, false]);
  });

  it('keeps the identities through the changes of owner and mode that libvirt makes', async () => {
    const chain = await threeLayers();
    const before = await identitiesOf(chain);
    await run('sh', ['-c', 'chown "$(id -u)" "$0"/*.qcow2 && chmod 640 "$0"/*.qcow2', chain.directory]);
    expect(await identitiesOf(chain)).toEqual(before);
  });

  it.each([
    ['a new file with the same mtime', '@1700000000', 'rm base.qcow2; cp -p other base.qcow2'],
    ['an overwrite with the mtime of a reproducible build', '@1', 'cp -p other base.qcow2'],
  ])('changes the identities after %s', async (_, mtime, replace) => {
    const chain = await threeLayers();
    const sh = (script: string) => run('sh', ['-ec', `cd "$0"; ${script}`, chain.directory]);
    await sh(`cp base.qcow2 other; qemu-io -c 'write -P 9 0 4k' other; touch -d ${mtime} base.qcow2 other`);
    const [before] = await identitiesOf(chain);
    await sh(replace);
    expect(await identitiesOf(chain)).not.toContain(before);
  });

  it('changes the identity of a layer with its data file', async () => {
    const chain = newChain();
    await CHAIN_CASES['a data file and version 2']!(chain);
    const before = await identitiesOf(chain);
    overwriteLastByte(join(chain.directory, 'middle.data'));
    const { history, current } = await begin(chain);
    expect(history.map(({ identity }, index) => identity === before[index])).toEqual([true, true, false]);
    expect(await current.changesFrom(before[2]!)).toBeNull();
  });

  it('fails the verification if a lower layer changes during the read', async () => {
    const chain = await threeLayers();
    const { verify, close } = await (await begin(chain)).current.open();
    onTestFinished(close);
    overwriteLastByte(join(chain.directory, 'base.qcow2'));
    await expect(verify()).rejects.toThrow('base.qcow2 has changed while it was being read');
  });

  it.each(['base', 'middle', 'top'])('refuses to read a chain whose %s is cut short', async (name) => {
    const chain = await threeLayers();
    const path = join(chain.directory, `${name}.qcow2`);
    truncateSync(path, statSync(path).size - 512);
    await expect(begin(chain).then(({ current }) => current.open())).rejects.toThrow(`${name}.qcow2 is incomplete`);
  });

  it('names the internal snapshots without --history, and ends a warm pass below the top', async () => {
    const chain = await threeLayers();
    await chain.snapshot('daily');
    const warm = await begin(chain, { isWarm: true });
    expect(warm.history.map(({ name }) => name)).toEqual(['base', 'middle']);
    expect(warm.current.identity).toBe(warm.history[1]!.identity);
    await warm.close();
    const last = await begin(chain, { hasHistory: false, wasWarm: true });
    expect(last).toMatchObject({ image: warm.image, history: [], leftBehind: [expect.stringContaining('daily')] });
  });

  it('leaves a source without history to the plain import, and refuses it a warm pass', async () => {
    const chain = newChain();
    await chain.add('alone.qcow2', '1M');
    const raw = { ...chain, top: join(chain.directory, 'disk.raw') };
    writeFileSync(raw.top, Buffer.alloc(512));
    for (const source of [chain, raw, { ...chain, top: '-' }]) {
      expect(await open(source)).toBeNull();
      await expect(open(source, { isWarm: true })).rejects.toThrow('a warm pass has nothing to copy');
    }
    await expect(open(raw, { wasWarm: true })).rejects.toThrow('cannot finish a warm import');
  });
});
