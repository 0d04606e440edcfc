# Makes the man page of the configuration file from `matriarch settings --format markdown`.
BEGIN {
    FS = " \\| "
    print ".TH MATRIARCH.YML 5 " date
    print ".SH NAME\nmatriarch.yml \\- configuration of a Matriarch member and its cluster"
    print ".SH DESCRIPTION\nA YAML file in Patroni's form. A dot in a name stands for a level."
    print "Each setting has the same name in Patroni, unless its entry says \"Matriarch only\"."
    print "Settings of the whole cluster begin as bootstrap.dcs has them; change them with\n.BR matriarch-edit-config (1)."
}
/^## / { print ".SH " toupper(substr($0, 4)) }
/^\| `/ {
    gsub(/^\| | \|$|`|\\/, "")
    gsub(/&lt;/, "<")
    print ".TP\n.B " $1 "\n\\&" $5 "\nAllowed: " $3 "." ($2 == "" ? "" : " Default: " $2 ".") " Takes effect " $4 "."
}
END { print ".SH SEE ALSO\n.BR matriarch (1),\n/usr/share/doc/matriarch/html/index.html" }
