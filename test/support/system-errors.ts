import { getSystemErrorMap } from 'node:util';
import { ERRNO } from '../../src/base/index.ts';

/** Returns the error that Node throws for a failed system call. Its code is UNKNOWN where libuv has no name. */
export function systemError(name: keyof typeof ERRNO, syscall = 'write'): NodeJS.ErrnoException {
  const errno = -ERRNO[name];
  const [code, text] = getSystemErrorMap().get(errno) ?? ['UNKNOWN', 'unknown error'];
  return Object.assign(new Error(`${code}: ${text}, ${syscall}`), { errno, code, syscall });
}
