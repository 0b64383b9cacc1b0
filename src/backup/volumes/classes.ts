/** The storage class of a restored volume: the requested one, else the recorded one if the store can have classes. */
import type { ClassView } from '../../api/classes.ts';
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import { ArchipelagoError, DEFAULT_CLASS, shortList } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';

type Recorded = Pick<VolumeDescription, 'class'>;

export class RestoreClasses {
  private readonly requested: string | undefined;
  private readonly usable: ReadonlySet<string>;
  private readonly ignoresRecorded: boolean;

  private constructor(requested: string | undefined, classes: readonly ClassView[]) {
    this.requested = requested;
    this.usable = new Set(classes.flatMap(({ name, state }) => (state === 'ready' ? name : [])));
    this.ignoresRecorded = classes.every(({ pool }) => pool === null);
  }

  /** Throws if the cluster lacks the requested class. Sends no request if only the default class is needed. */
  static async read(requested: string | undefined, recorded: readonly Recorded[], { client, signal }: ClusterContext) {
    const needsList = requested === undefined ? recorded.some((each) => each.class) : requested !== DEFAULT_CLASS;
    const classes = new RestoreClasses(requested, needsList ? await client.request('listClasses', {}, { signal }) : []);
    if (!classes.isMissing({})) return classes;
    throw new ArchipelagoError('not-found', `there is no class '${requested}'`, {
      hint: 'list them with `archipelago class ls`',
    });
  }

  /** Returns undefined for the default class. */
  classOf(recorded: Recorded): string | undefined {
    const name = this.requested ?? (this.ignoresRecorded ? undefined : recorded.class);
    return name === DEFAULT_CLASS ? undefined : name;
  }

  isMissing(recorded: Recorded): boolean {
    const name = this.classOf(recorded);
    return name !== undefined && !this.usable.has(name);
  }

  refuseMissing(descriptions: readonly VolumeDescription[]): void {
    const lacking = descriptions.filter((each) => this.isMissing(each));
    if (lacking.length === 0) return;
    const names = [...new Set(lacking.map((each) => `'${each.class}'`))];
    const volumes = lacking.filter(({ kind }) => kind === 'volume');
    const users = shortList((volumes.length > 0 ? volumes : lacking).map(({ name }) => `'${name}'`));
    const missing = `${names.length === 1 ? 'class' : 'classes'} ${names.join(', ')}`;
    throw new ArchipelagoError('not-found', `nothing was restored: this cluster lacks the ${missing} of ${users}`, {
      hint: 'run `archipelago class create`, or choose another class with --class, such as --class default',
    });
  }
}
