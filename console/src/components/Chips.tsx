export function Chips({ items }: { items: string[] }) {
  return (
    <span className="chips">
      {items.map((item, index) => (
        <span key={index}>{item}</span>
      ))}
    </span>
  )
}

export function LabelChips({ labels }: { labels: Record<string, string> }) {
  return (
    <Chips
      items={Object.entries(labels)
        .map(([key, value]) => `${key}=${value}`)
        .sort()}
    />
  )
}
