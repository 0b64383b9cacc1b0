/**
 * Sockets that one process binds, and its children accept from. Node has no documented way to hold a socket without
 * accepting from it. This file uses the same internal function as Node's cluster module.
 */
import { lookup } from 'node:dns/promises';
import net from 'node:net';
import { systemErrorName } from '../base/index.ts';

export interface BoundSocket {
  readonly fd: number;
  close(): void;
}

/** The functions return a negative errno on failure. Port and family are -1 for a Unix socket. */
type CreateServerHandle = (
  address: string,
  port: number,
  family: number,
) => (BoundSocket & { getsockname(into: object): number }) | number;

const { _createServerHandle: createHandle } = net as unknown as { _createServerHandle: CreateServerHandle };

export function bindPath(path: string): BoundSocket {
  const handle = createHandle(path, -1, -1);
  if (typeof handle === 'number') throw bindError(handle, path);
  return handle;
}

/** Rejects with a system error. */
export async function bindPort({ host, port }: { readonly host: string; readonly port: number }): Promise<BoundSocket> {
  const { address, family } = await lookup(host);
  const handle = createHandle(address, port, family);
  if (typeof handle === 'number') throw bindError(handle, address);
  // libuv defers EADDRINUSE to the next call and leaves the socket unbound. A child that listened on it would get an
  // arbitrary port on all addresses.
  const errno = handle.getsockname({});
  if (errno === 0) return handle;
  handle.close();
  throw bindError(errno, address);
}

function bindError(errno: number, address: string): Error {
  const code = systemErrorName(errno) ?? `error ${errno}`;
  return Object.assign(new Error(`bind ${code} ${address}`), { code });
}
