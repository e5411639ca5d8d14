/** A table whose rows become labelled cards on narrow screens. */
import type { ComponentChildren } from 'preact';

export interface Column {
  readonly title: string;
  readonly isNumber?: boolean;
  /** A column of buttons, whose title is only for screen readers. */
  readonly isTools?: boolean;
}

export interface Row {
  readonly key: string;
  /** One per column. The first is the row's header, and extra cells are ignored. */
  readonly cells: readonly ComponentChildren[];
}

export function Table({
  columns,
  rows,
}: {
  readonly columns: readonly Column[];
  readonly rows: readonly Row[];
}) {
  const classOf = ({ isNumber, isTools }: Column): string =>
    isTools ? 'tools-cell' : isNumber ? 'number' : '';
  return (
    <div class="scroll">
      <table class="table">
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={classOf(column)}>
                <span class={column.isTools ? 'unseen' : ''}>{column.title}</span>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ key, cells: [name, ...cells] }) => (
            <tr key={key}>
              <th scope="row">{name}</th>
              {columns.slice(1).map((column, at) => (
                <td
                  key={column.title}
                  class={classOf(column)}
                  data-title={column.isTools ? undefined : column.title}
                >
                  {cells[at]}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
