import type { VolumeRecord } from '../../registry/index.ts';
import type { Fate } from './declaration.ts';
import { type AdoptionPath, FATES } from './table.ts';

type Field = keyof VolumeRecord;
type OptionalField = { [Name in Field]-?: undefined extends VolumeRecord[Name] ? Name : never }[Field];
type IgnoredPath = AdoptionPath<'ignore' | 'revoke'>;
type IgnoredField = { [Name in Field]-?: `volume.record.${Name}` extends IgnoredPath ? Name : never }[Field];

/** Each field of a volume must have a fate of its own. */
const FIELD_FATES: Record<Field, readonly [...Fate, unknown?]> = FATES.volume[3].record;

/** The values of the ignored fields that a record must have. */
const EMPTY: Pick<VolumeRecord, Exclude<IgnoredField, OptionalField>> = {
  owner: null,
  importer: null,
  hold: null,
  fenced: [],
  openGenerations: [],
  reservation: null,
};

/** Returns the record for the `adopt` command. */
export function adoptedRecord(backedUp: VolumeRecord): VolumeRecord {
  const isTaken = (field: Field) => {
    const [, adoption] = FIELD_FATES[field];
    return adoption !== 'ignore' && adoption !== 'revoke';
  };
  const taken = Object.entries(backedUp).filter(([field]) => isTaken(field as Field));
  return { ...EMPTY, ...Object.fromEntries(taken) } as VolumeRecord;
}
