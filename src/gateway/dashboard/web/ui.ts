/** The components from which pages are built. */
export * from './components/button.ts';
export * from './components/copy.ts';
export * from './components/dialog.ts';
export * from './components/form.ts';
export * from './components/icon.ts';
export * from './components/layout.ts';
export * from './components/load-charts.ts';
export * from './components/states.ts';
export * from './components/table.ts';
export * from './components/text.ts';
export * from './components/toast.ts';
export * from './html.ts';
