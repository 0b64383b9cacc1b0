/** The types and helpers with which registry commands are described as events. */
import { type EventType, MAX_EVENT_VOLUMES } from '../../api/events.ts';
import type { AppliedCommand, Command, Registry, VolumeRecord } from '../../registry/index.ts';
import type { LostOwners } from './lost-owners.ts';

type CommonField = 'id' | 'time' | 'type' | 'message' | 'volumes' | 'nodes' | 'routine';

/** An event without its id and time. */
export interface Description {
  readonly type: EventType;
  readonly message: string;
  readonly volumes?: readonly VolumeRecord[];
  readonly nodes?: readonly string[];
  /** A successful step of recurring work. Such events can be so many that they would displace all others. */
  readonly isRoutine?: boolean;
  /** Further fields of the event. They must be small, and must not contain a secret. */
  readonly details?: Readonly<Record<string, unknown> & Partial<Record<CommonField, never>>>;
}

export interface DescriptionContext {
  /** The state after the command. */
  readonly registry: Pick<Registry, 'byId' | 'scrub'>;
  readonly lostOwners: LostOwners;
}

/** Returns null if the command has changed nothing that an operator sees. */
export type Describer<Type extends Command['type']> = (
  applied: AppliedCommand<Type>,
  context: DescriptionContext,
) => Description | null;

/** Null stands for a command that never has an event. */
export type Describers = { readonly [Type in Command['type']]: Describer<Type> | null };

export function fieldsOf({ type, message, volumes = [], nodes = [], isRoutine, details }: Description) {
  const named = volumes.slice(0, MAX_EVENT_VOLUMES).map(({ id, name }) => ({ id: String(id), name }));
  return { type, message, volumes: named, nodes: [...nodes], ...(isRoutine && { routine: true as const }), ...details };
}
