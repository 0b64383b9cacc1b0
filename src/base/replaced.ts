/** The refusal of a replaced volume, for the registry, the nodes and their clients (ADR 63). */
import { ArchipelagoError, type ErrorCode } from './errors.ts';

/** A registry record or an API view. */
interface ReplaceableVolume {
  readonly name: string;
  readonly replaced?: { readonly successor: string; readonly replacedAt: string } | undefined;
}

/** Returns null unless the volume is replaced. NBD clients get only the message, so it names the successor. */
export function replacedError(
  { name, replaced }: ReplaceableVolume,
  code: ErrorCode = 'conflict',
): ArchipelagoError | null {
  if (replaced === undefined) return null;
  const { successor, replacedAt } = replaced;
  const message = `volume '${name}' has outdated data: volume '${successor}' replaced it at ${replacedAt}`;
  return new ArchipelagoError(code, message, {
    hint:
      `use '${successor}', and update the definitions, devices and claims that have the old id; ` +
      'the old volume is readable by its new name, and `archipelago volume accept` makes it writable',
  });
}

export function refuseReplaced(volume: ReplaceableVolume): void {
  const error = replacedError(volume);
  if (error !== null) throw error;
}
