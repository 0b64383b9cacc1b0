/** Selects, by `table.ts`, the fields that an adoption takes from a volume's record in a registry backup. */
import { type Feature, supports } from '../../base/index.ts';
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

/**
 * The recovered state may have a lower feature level than the backup, and must then not store a field of the higher
 * one. A field without a feature is taken at every level.
 */
const FIELD_FEATURES: Partial<Record<Field, Feature | null>> = {
  lostWrites: null,
  disconnected: null,
  reverted: null,
  uploads: null,
  openings: null,
  scheduled: null,
  // Below its level, the plan has already restored the record from the trash.
  trashed: null,
  protected: 'trash',
  limits: 'ioLimits',
  logEnd: 'logEnds',
  image: 'lineage',
  ancestorIds: 'lineage',
  restoredFrom: 'siteBackups',
  replica: 'standby',
  lineage: 'volumeSuccession',
  replaced: 'replacedVolumes',
  restoredState: 'restoredCopies',
  neverHadAccount: 'tokenBuckets',
} satisfies Record<Exclude<OptionalField, IgnoredField>, Feature | null>;

/** Returns the record for the `adopt` command of a registry at `level`. */
export function adoptedRecord(backedUp: VolumeRecord, level: number): VolumeRecord {
  const isTaken = (field: Field) => {
    const [, adoption] = FIELD_FATES[field];
    const feature = FIELD_FEATURES[field];
    return adoption !== 'ignore' && adoption !== 'revoke' && (!feature || supports(level, feature));
  };
  const taken = Object.entries(backedUp).filter(([field]) => isTaken(field as Field));
  return { ...EMPTY, ...Object.fromEntries(taken) } as VolumeRecord;
}
