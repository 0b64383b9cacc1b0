/** The text about the volumes that an upgrade has exempted from the one-writer rule. */

export function describeExempted(volumes: readonly { readonly name: string }[] = []): string[] {
  const names = volumes.map(({ name }) => `'${name}'`).join(', ');
  return volumes.length === 0 ? [] : [`These volumes now allow many writers: ${names}.`];
}
