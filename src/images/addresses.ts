/** Which of the names on a command line are no files. */

export const isNbd = (name: string): boolean => /^nbds?(\+\w+)?:/.test(name);

/**
 * The number of a descriptor that this process was started with; null for any other name. `import -` reads 0, `export
 * -` writes 1.
 */
export function descriptorOf(name: string, dash = 0): number | null {
  if (name === '-') return dash;
  const standard = ['/dev/stdin', '/dev/stdout', '/dev/stderr'].indexOf(name);
  if (standard !== -1) return standard;
  const match = /^\/(?:dev|proc\/self)\/fd\/(\d+)$/.exec(name);
  return match === null ? null : Number(match[1]);
}
