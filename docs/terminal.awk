# Draws the text on stdin as a terminal, in SVG. terminal.svg has the output of a real migration, captured like this:
#
#   { echo '$ zk2kraft migrate --yes'; cargo xtask interop cost 2>&1 | sed -n '/checking the cluster/,/removed zk2kraft/p' | cut -c 9-; } >migrate.txt
#
# The lines with "waiting" were cut out of that file. Then: fold -s -w 122 migrate.txt | awk -f docs/terminal.awk
{
    if (length($0) > columns) columns = length($0)
    gsub(/&/, "\\&amp;"); gsub(/</, "\\&lt;"); gsub(/>/, "\\&gt;")
    lines[NR] = $0
}
END {
    width = 32 + 7.3 * columns
    height = 28 + 16 * NR
    printf "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%d\" height=\"%d\" viewBox=\"0 0 %d %d\">\n", width, height, width, height
    print "<rect width=\"100%\" height=\"100%\" rx=\"8\" fill=\"#1c2128\"/>"
    print "<g font-family=\"DejaVu Sans Mono, Menlo, Consolas, monospace\" font-size=\"12\" fill=\"#d8dee6\" xml:space=\"preserve\">"
    for (row = 1; row <= NR; row++) printf "<text x=\"16\" y=\"%d\" xml:space=\"preserve\">%s</text>\n", 10 + 16 * row, lines[row]
    print "</g></svg>"
}
