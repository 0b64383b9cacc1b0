/**
 * Writes the first catalog of a run, which names the parts that it takes over from earlier runs. The run announces
 * them, and then checks that their catalogs still exist. A removal deletes catalogs, and then reads the remaining
 * ones. So a part is never both inherited and deleted (docs/design/adr/0045-site-backups.md).
 */
import type { TargetContext } from '../context.ts';
import type { Header } from '../manifest.ts';
import { listNames, MANIFESTS } from '../target/format.ts';
import { type Catalog, partsOf, readIfIntact, writeCatalog } from './catalog.ts';
import { objectPartsOf, runsOf, snapshotPartsOf } from './runs.ts';

/** `own` names no parts. `headers` are the manifests that the run may inherit. */
export async function announceRun(
  own: Catalog,
  fields: Pick<Header, 'run' | 'schedule' | 'catalog'>,
  headers: readonly Header[],
  context: TargetContext,
): Promise<{ catalog: Catalog; transferredBytes: number }> {
  const { target } = context;
  const { catalog, sources } = await inherit(
    own,
    headers.filter(({ clusterId }) => clusterId === own.clusterId),
    context,
  );
  const { header, transferredBytes } = await writeCatalog(catalog, fields, context);
  if (partsOf(catalog).length === 0) return { catalog, transferredBytes };
  const remaining = new Set(await listNames(target, MANIFESTS));
  if (sources.every((id) => remaining.has(id))) return { catalog, transferredBytes };
  await target.remove(`${MANIFESTS}/${header.id}`);
  return announceRun(
    own,
    fields,
    headers.filter(({ id }) => remaining.has(id)),
    context,
  );
}

/** Takes what the last finished run needs, and what later runs have written. They may have died before their check. */
async function inherit(own: Catalog, headers: readonly Header[], context: TargetContext) {
  const sources: string[] = [];
  const unfinishedParts: string[] = [];
  const available = new Set<string>();
  let objects: Catalog['objects'] = null;
  for (const run of runsOf(headers).reverse()) {
    if (!run.view.isWholeSite) continue;
    const { id } = run.catalogs.at(-1)!;
    sources.push(id);
    const finished = run.view.finishedAt === null ? null : await readIfIntact(id, context);
    for (const manifest of run.manifests) available.add(manifest.id);
    if (finished === null || run.view.objects === null) unfinishedParts.push(...objectPartsOf(run));
    if (finished === null) continue;
    for (const part of finished.snapshotParts) available.add(part);
    objects = finished.objects;
    break;
  }
  const parts = snapshotPartsOf(
    own.volumes,
    headers.filter(({ id }) => available.has(id)),
  );
  const snapshotParts = Array.from(parts.values(), ({ id }) => id);
  return { catalog: { ...own, snapshotParts, objects, unfinishedParts }, sources };
}
