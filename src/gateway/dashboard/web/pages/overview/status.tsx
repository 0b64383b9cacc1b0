/** The cards of health and capacity. */

import type { ScrubView, SummaryView } from '../../../../../api/admin.ts';
import { isStoreScarce, isUsageUnknown } from '../../../../../api/health/health.ts';
import { formatBytes, formatCount, formatPercent } from '../../../../web/format.ts';
import { ClassMeter, describeClassSpace } from '../../components/class-space.tsx';
import { Finding } from '../../components/finding.tsx';
import { health, isStatusCurrent } from '../../live-health.ts';
import { cluster } from '../../stream.ts';
import { Card, Icon, Meter, Snippet, Stats, Time } from '../../ui.ts';

const TONES = {
  checking: 'neutral',
  unknown: 'warning',
  ok: 'good',
  muted: 'info',
  warning: 'warning',
  critical: 'danger',
} as const;

interface FigureSources {
  summary: SummaryView | undefined;
  scrub: ScrubView | undefined;
}

export function Health(sources: FigureSources) {
  const { state, title, detail, findings } = health.value;
  return (
    <section class={`card health ${TONES[state]}`} aria-label="Health">
      <div class="health-main">
        <Icon name={TONES[state]} />
        <div class="stack grow">
          <p class="health-sentence" aria-live="polite" aria-atomic="true">
            <strong>{title}:</strong> {detail}
          </p>
          {state === 'unknown' && (
            <>
              <p>This page keeps trying. If that takes long, check the cluster from one of its hosts:</p>
              <Snippet text="archipelago doctor" label="command" />
            </>
          )}
        </div>
      </div>
      {findings.length > 0 && (
        <ul class="list" aria-label="Findings">
          {findings.map((finding) => (
            <Finding key={finding.code} finding={finding} />
          ))}
        </ul>
      )}
      <div class="health-figures">
        <Figures {...sources} />
      </div>
    </section>
  );
}

const atLeast = (count: number | undefined) =>
  count ? (
    <>
      {formatCount(count)}
      <small> or more</small>
    </>
  ) : (
    '–'
  );

function Figures({ summary, scrub }: FigureSources) {
  const nodes = isStatusCurrent.value ? cluster.value?.nodes : undefined;
  const up = nodes?.filter((node) => node.up).length;
  const clients = nodes?.reduce((sum, node) => sum + (node.clients?.attached ?? 0), 0);
  const isPartial = nodes?.some((node) => node.clients === undefined);
  const lastScrub = scrub?.last ? <Time value={scrub.last.finishedAt} /> : 'None yet';
  return (
    <Stats
      items={[
        [
          'Nodes up',
          nodes ? (
            <>
              {up}
              <small> of {nodes.length}</small>
            </>
          ) : (
            '–'
          ),
        ],
        ['Volumes', formatCount(summary?.volumes)],
        ['Snapshots', formatCount(summary && summary.snapshots - (summary.internalSnapshots ?? 0))],
        ['Clients', isPartial ? atLeast(clients) : formatCount(clients)],
        ['Last scrub', scrub === undefined ? '–' : scrub.running ? 'Running' : lastScrub],
      ]}
    />
  );
}

export function Capacity({ summary }: { summary: SummaryView | undefined }) {
  const store = cluster.value && !isUsageUnknown(cluster.value.store) ? cluster.value.store : null;
  const totalBytes = store === null || store.availableBytes === null ? null : store.usedBytes + store.availableBytes;
  const level = store && totalBytes ? { value: store.usedBytes, max: totalBytes } : null;
  const tone = store && isStoreScarce(store) ? (store.availableBytes === 0 ? 'danger' : 'warning') : 'info';
  const share = totalBytes ? <small> of {formatBytes(totalBytes)} used</small> : <small> used</small>;
  const details = (
    <a class="button quiet small" href="#/space" aria-label="Details of the space">
      Details
    </a>
  );
  const classes = cluster.value?.store.classes;
  if (classes !== undefined)
    return (
      <Card title="Capacity" actions={details}>
        <ul class="class-capacities">
          {classes.map((space) => (
            <li key={space.name}>
              <p>
                <strong>{space.name}</strong> <span class="muted small">{describeClassSpace(space)}</span>
              </p>
              <ClassMeter space={space} />
            </li>
          ))}
        </ul>
        <p class="muted small">{formatBytes(summary?.provisionedBytes)} provisioned</p>
      </Card>
    );
  return (
    <Card title="Capacity" actions={details}>
      <div class="capacity">
        <p class="figure">
          {store && formatBytes(store.usedBytes)}
          {store ? share : <small>Usage unknown</small>}
        </p>
        {level && (
          <div class="row nowrap muted small">
            <Meter label="Used space" {...level} tone={tone} />
            {formatPercent(level.value / level.max)}
          </div>
        )}
        <dl>
          <div>
            <dt>Available</dt>
            <dd>{formatBytes(store?.availableBytes)}</dd>
          </div>
          <div>
            <dt>Provisioned</dt>
            <dd>{formatBytes(summary?.provisionedBytes)}</dd>
          </div>
          <div>
            <dt>Store</dt>
            <dd title={store?.location}>{cluster.value?.store.kind ?? '–'}</dd>
          </div>
        </dl>
      </div>
    </Card>
  );
}
