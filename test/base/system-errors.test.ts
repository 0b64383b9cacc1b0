import { readFileSync, writeFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { gunzipSync } from 'node:zlib';
import { describe, expect, it, vi } from 'vitest';
import {
  ArchipelagoError,
  ERRNO,
  isOutOfSpace,
  isSystemError,
  systemErrorIn,
  systemErrorName,
} from '../../src/base/index.ts';
import { usingReserve } from '../../src/blocker/file/reserve/files.ts';
import { systemFiles } from '../../src/blocker/file/system/file-system.ts';
import { qemuError } from '../../src/images/qemu-nbd.ts';
import { localError } from '../../src/object-client/sync/run.ts';
import { openFailure } from '../../src/raft/storage/recovery.ts';
import { systemError } from '../support/system-errors.ts';

function thrownBy(call: () => unknown): unknown {
  try {
    call();
  } catch (error) {
    return error;
  }
  throw new Error('the call succeeded');
}

const failing = (error: Error) => () => {
  throw error;
};

it('recognizes the errors that Node throws', () => {
  expect(isOutOfSpace(thrownBy(() => writeFileSync('/dev/full', 'x')))).toBe(true);
  expect(systemErrorName(thrownBy(() => readFileSync('/dev/null/x')))).toBe('ENOTDIR');
  expect(systemErrorName(thrownBy(() => getPriority(2 ** 30)))).toBe('ESRCH');
  expect(isSystemError({ code: 'ECONNRESET' }, 'EPIPE', 'ECONNRESET')).toBe(true);
  expect(isSystemError(systemError('ENOTSUP'), 'EOPNOTSUPP')).toBe(true);
  expect(isSystemError(systemError('EIO'), 'ENOENT')).toBe(false);
});

it('takes nothing else for a system error', () => {
  const ofZlib = thrownBy(() => gunzipSync(Buffer.from('not compressed')));
  const byteCount = ERRNO.ENOSPC;
  for (const value of [ofZlib, byteCount, null, undefined, 'ENOSPC', new Error('x'), { code: 'toString' }])
    expect(systemErrorName(value)).toBeNull();
  expect(systemErrorIn("Could not open 'a: No space left on device': Permission denied")).toBeNull();
});

it('names an error that Node calls unknown', () => {
  expect(ArchipelagoError.from(systemError('ESTALE'), 'reading')).toMatchObject({
    code: 'io-error',
    message: expect.stringContaining('ESTALE'),
  });
});

describe.each([
  ['ENOSPC', 'No space left on device'],
  ['EDQUOT', 'Disk quota exceeded'],
] as const)('%s', (name, text) => {
  const error = systemError(name);
  const ofLevel = Object.assign(new Error(`IO error: /raft/log/000003.log: ${text}`), { code: 'LEVEL_IO_ERROR' });

  it.each([
    ['Node', () => ArchipelagoError.from(error, 'writing')],
    ['a LevelDB write', () => ArchipelagoError.from(ofLevel, 'writing')],
    ['opening LevelDB', () => openFailure(new Error('failed to open', { cause: ofLevel }), '/raft')],
    ['a QEMU tool', () => qemuError('creating', `qemu-img: rbd:a/b: error rbd create: ${text}\n`)],
  ])('is `no-space` from %s', (_, classify) => {
    expect(classify().code).toBe('no-space');
  });

  it('points to the local disk in a sync', () => {
    expect(localError('file', error)).toMatchObject({ code: 'no-space', hint: expect.stringContaining('local') });
  });

  it('releases the reserve for as long as there is one', () => {
    const release = vi.fn(() => false).mockReturnValueOnce(true);
    const files = usingReserve({ ...systemFiles, renameSync: failing(error) }, release);
    expect(thrownBy(() => files.renameSync('a', 'b'))).toMatchObject({ code: 'no-space' });
    expect(release).toHaveBeenCalledTimes(2);
  });
});
