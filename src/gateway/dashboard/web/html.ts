/** The template tag of all views. Interpolated values become text or properties, never markup. */
import htm from 'htm';
import { type ComponentChildren, h } from 'preact';

export type View = ComponentChildren;

// The package declares CommonJS types for its ES module.
export const html: (strings: TemplateStringsArray, ...values: unknown[]) => View = (
  htm as unknown as { bind(create: typeof h): () => View }
).bind(h);
