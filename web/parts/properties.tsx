/** Labelled values in a row. Undefined values are left out. */
export function Properties({
  values,
}: {
  readonly values: Readonly<Record<string, string | number | undefined>>;
}) {
  return (
    <dl class="facts">
      {Object.entries(values)
        .filter(([, value]) => value !== undefined)
        .map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}
