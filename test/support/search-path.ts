/** Search paths that lack programs. */
import { mkdirSync, symlinkSync } from 'node:fs';

/** Links the programs into a directory, which it creates if necessary, and returns that. */
export function pathWith(directory: string, programs: readonly string[]): string {
  mkdirSync(directory, { recursive: true });
  for (const program of programs) symlinkSync(`/usr/bin/${program}`, `${directory}/${program}`);
  return directory;
}
