/** Compares the store's list of classes with the registry's. They differ briefly during each change of a class. */
import type { ClassProbe } from '../../api/probes.ts';
import type { ClassesSample } from '../../cluster/protocol.ts';
import type { ClassRecord } from '../../registry/index.ts';

/** A difference counts once it has lasted for this many samples. */
const GRACE_SAMPLES = 15;

export type ClassRecords = ReadonlyMap<string, Pick<ClassRecord, 'pool' | 'isClosed'>>;

export class ClassRecordWatch {
  /** The faults of the last sample. */
  faults: ClassProbe[] = [];
  /** For each class that differs, the number of consecutive samples. */
  private differing = new Map<string, number>();

  /** Must be called every `SAMPLE_MS`. */
  sample(records: ClassRecords, store: ClassesSample | undefined): void {
    const differences = store === undefined ? [] : findDifferences(records, store);
    this.differing = new Map(differences.map(({ name }) => [name, (this.differing.get(name) ?? 0) + 1]));
    const lasting = differences.filter(({ name }) => this.differing.get(name)! >= GRACE_SAMPLES);
    this.faults = [...(store?.faults ?? []), ...lasting];
  }
}

function findDifferences(records: ClassRecords, { listed, listFault }: ClassesSample): ClassProbe[] {
  if (listFault !== undefined) return Array.from(records.keys(), (name) => ({ name, state: 'failing', ...listFault }));
  return [...new Set([...records.keys(), ...listed.map(({ name }) => name)])].flatMap((name): ClassProbe[] => {
    const [record, entry] = [records.get(name), listed.find((each) => each.name === name)];
    if (record === undefined || record.isClosed || entry?.isClosed) return [{ name, state: 'unfinished' }];
    if (entry !== undefined) return [];
    const hint = `run \`archipelago class create ${name} --pool ${record.pool}\``;
    return [{ name, state: 'failing', error: "the store's list of classes lacks it", hint }];
  });
}
