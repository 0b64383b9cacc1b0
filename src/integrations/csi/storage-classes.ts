/** The parameter `class`, which selects a storage class of Archipelago. A clone never inherits that of its source. */
import { status } from '@grpc/grpc-js';
import type { VolumeView } from '../../api/admin.ts';
import type { ClassView } from '../../api/classes.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { classNameProblem, DEFAULT_CLASS, refuseProblem, requireFeature, supports } from '../../base/index.ts';
import { StatusError } from './errors.ts';

export function parseClass({ class: name = DEFAULT_CLASS }: Readonly<Record<string, string>>): string {
  refuseProblem(`the name '${name}' in parameter class`, classNameProblem(name));
  return name;
}

export const classOfView = (view: Pick<VolumeView, 'class'>) => view.class ?? DEFAULT_CLASS;

/** Returns the field for a request that creates a volume. Version 0.7.0 refuses it, so it needs the feature level. */
export async function classField(api: AdminRequest, name: string): Promise<{ class?: string }> {
  // A node of version 0.7.0 reports no level here.
  if (name === DEFAULT_CLASS) return supports((await api('identity')).level ?? 0, 'classes') ? { class: name } : {};
  // The node's own refusal would be NOT_FOUND, which CSI reserves for a missing source.
  await getClass(api, name);
  return { class: name };
}

/** Returns null if the free space is unknown. */
export async function availableBytesOf(api: AdminRequest, name: string): Promise<number | null> {
  return (name === DEFAULT_CLASS ? (await api('clusterStatus')).store : await getClass(api, name)).availableBytes;
}

async function getClass(api: AdminRequest, name: string): Promise<ClassView> {
  const level = (await api('identity')).level ?? (await api('clusterStatus')).level;
  requireFeature(level, 'classes', 'parameter class');
  const ready = (await api('listClasses')).filter(({ state }) => state === 'ready');
  const found = ready.find((each) => each.name === name);
  if (found !== undefined) return found;
  throw new StatusError(
    status.INVALID_ARGUMENT,
    `unknown class '${name}' in parameter class; the cluster has ${ready.map((each) => each.name).join(', ')}`,
  );
}
