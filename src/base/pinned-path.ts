/**
 * Addresses the files of a directory through a descriptor, as openat(2) would, which Node lacks. No unmount or rename
 * can redirect such a path.
 */

/** Plain data, valid in all threads of a process for as long as the descriptor is open. */
export interface Pin {
  /** The path under which the directory was opened. */
  readonly name: string;
  /** The path that always leads to it. */
  readonly path: string;
}

export const pinOf = (name: string, fd: number): Pin => ({ name, path: `/proc/self/fd/${fd}` });

const isWithin = (directory: string, path: string) =>
  path.startsWith(directory) && (path.length === directory.length || path[directory.length] === '/');

/** Returns a path outside the directory unchanged. */
export function pinnedPath(pin: Pin, path: string): string {
  return isWithin(pin.name, path) ? pin.path + path.slice(pin.name.length) : path;
}

/** Puts the directory's name back into a system error and its cause, and returns the error. */
export function withUnpinnedPaths<Thrown>(pin: Pin, error: Thrown): Thrown {
  if (!(error instanceof Error)) return error;
  const texts: Partial<Record<'message' | 'path' | 'dest', string>> = error;
  for (const key of ['message', 'path', 'dest'] as const)
    if (texts[key]?.includes(pin.path)) texts[key] = texts[key].replaceAll(pin.path, () => pin.name);
  withUnpinnedPaths(pin, error.cause);
  return error;
}
