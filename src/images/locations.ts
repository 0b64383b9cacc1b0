/** Recognises image locations that are not file paths. */

export const isNbd = (name: string): boolean => /^nbds?(\+\w+)?:/.test(name);

/** Returns the inherited file descriptor that a name refers to, or null. `-` is 0 for an import and 1 for an export. */
export function descriptorOf(name: string, dash = 0): number | null {
  if (name === '-') return dash;
  const standard = ['/dev/stdin', '/dev/stdout', '/dev/stderr'].indexOf(name);
  if (standard !== -1) return standard;
  const match = /^\/(?:dev|proc\/self)\/fd\/(\d+)$/.exec(name);
  return match === null ? null : Number(match[1]);
}
