/** Small pieces of text: names, times, badges, meters and lists of facts. */

import type { ComponentChildren } from 'preact';
import { nowMs } from '../clock.ts';
import { formatDateTime, formatPercent, formatRelative, plainText } from '../format.ts';
import { tick } from '../visibility.ts';
import { Icon } from './icon.tsx';

export type Tone = 'good' | 'warning' | 'danger' | 'info' | 'neutral';

/** A text that a user has chosen. It is cut to one line unless `wrap` is set, and is a link if `href` is set. */
export function Name({ text, href, wrap }: { text: string; href?: string | undefined; wrap?: boolean }) {
  const shown = plainText(text);
  const classes = wrap ? 'name wrap' : 'name';
  const title = wrap ? undefined : shown;
  return href === undefined ? (
    <bdi class={classes} title={title}>
      {shown}
    </bdi>
  ) : (
    <a class={classes} title={title} href={href}>
      <bdi>{shown}</bdi>
    </a>
  );
}

/** A name within a sentence. */
export function StrongName({ text }: { text: string }) {
  return (
    <strong>
      <Name wrap text={text} />
    </strong>
  );
}

/** A relative time, with the exact one as its tooltip; with `exact` the other way round. */
export function Time({ value, exact }: { value: string | null; exact?: boolean }) {
  if (value === null) return '–';
  const relative = formatRelative(Date.parse(value), Math.max(tick.value, nowMs()));
  const [text, title] = exact ? [formatDateTime(value), relative] : [relative, formatDateTime(value)];
  return (
    <time datetime={value} title={title}>
      {text}
    </time>
  );
}

export function Badge({ tone = 'neutral', children }: { tone?: Tone | undefined; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** A state in words, with an icon whose shape and color depend on the tone. */
export function Status({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return (
    <span class={`status ${tone}`}>
      <Icon name={tone} />
      {children}
    </span>
  );
}

interface MeterProps {
  /** The accessible name. */
  label: string;
  value: number;
  /** Null if the total is unknown. */
  max: number | null;
  /** A second, lighter part that follows the first. */
  extra?: number;
  tone?: Tone;
  /** The bar shows the progress of a job, not a level. */
  progress?: boolean;
}

export function Meter({ label, value, max, extra = 0, tone = 'info', progress }: MeterProps) {
  const fraction = (part: number) => (max ? Math.min(1, Math.max(0, part / max)) : 0);
  const part = (classes: string, size: number) =>
    fraction(size) > 0 && <span class={classes} style={{ width: `${(100 * fraction(size)).toFixed(1)}%` }} />;
  return (
    // biome-ignore lint/a11y/useAriaPropsSupportedByRole: both roles support these attributes.
    <span
      class={`meter ${tone} ${max === null ? 'unknown' : ''}`}
      role={progress || max === null ? 'progressbar' : 'meter'}
      aria-label={plainText(label)}
      aria-valuenow={max === null ? undefined : Math.round(100 * fraction(value))}
      aria-valuetext={max === null ? undefined : formatPercent(fraction(value))}
    >
      {part('fill', value)}
      {part('fill extra', extra)}
    </span>
  );
}

export type Fact = readonly [term: string, value: ComponentChildren];

/** Entries that are false are left out. */
export function Facts({ items }: { items: readonly (Fact | false)[] }) {
  return (
    <dl class="facts">
      {items.map(
        (item) =>
          item && (
            <div>
              <dt>{item[0]}</dt>
              <dd>{item[1]}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

export type Stat = readonly [label: string, figure: ComponentChildren, note?: ComponentChildren];

/** Large figures side by side. */
export function Stats({ items }: { items: readonly (Stat | false)[] }) {
  return (
    <dl class="stats">
      {items.map(
        (item) =>
          item && (
            <div>
              <dt>{item[0]}</dt>
              <dd class="figure">{item[1]}</dd>
              {item[2] && <dd>{item[2]}</dd>}
            </div>
          ),
      )}
    </dl>
  );
}
